package fleetfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// changesMax is how many changes one transaction takes.
const changesMax = 1000

// Options are those of Compare.
type Options struct {
	Prune bool // remove what the file omits
	Now   time.Time
	// Getenv reads the variables of references. If it is nil, no reference is read, and each counts as unchanged.
	Getenv func(string) string
}

// Plan has the changes that make a fleet match a file.
type Plan struct {
	Items   []ItemChange // candidates: only the keepers can compare secrets
	Knobs   []keeperapi.Assign
	Tokens  []keeperapi.TokenSet // a new one has a hash, and its secret is in Secrets
	Secrets map[string]string
	Omitted []string // what stays in the fleet, although the file does not have it
	Notes   []string
	Unread  bool // see Options.Getenv

	state *State
	want  File
	prune bool
}

// ItemChange is a new version of an item in a scope. An empty template removes the item.
type ItemChange struct {
	Scope    keeperapi.Scope
	Item     configitem.Item
	Template []byte
	Where    string
	private  bool // a reference gives a value that the keepers would show
}

type planner struct {
	Options
	Plan
	have     File
	mistakes Mistakes
}

func (p *Plan) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// keeps reports whether something that the file omits stays in the fleet, and then notes it.
func (pl *planner) keeps(scope keeperapi.Scope, name string) bool {
	if !pl.Prune {
		pl.Omitted = append(pl.Omitted, Place(scope, name))
	}
	return !pl.Prune
}

// Place names a knob, a setting, an item or a token for people.
func Place(scope keeperapi.Scope, name string) string {
	switch scope {
	case keeperapi.Fleet:
		return strings.Replace(name, domainsKnob, domains, 1)
	case tokens:
		return "token " + name
	}
	return name + " on " + string(scope)
}

// wanted returns the file's entry, unless it has none or omits it.
func (pl *planner) wanted(scope keeperapi.Scope, name string) (Entry, bool) {
	e, ok := pl.want[scope][name]
	return e, ok && e.Value != omit{}
}

// Compare plans the changes from a state to a file. It reads the file's references, and changes nothing.
func Compare(s *State, want File, o Options) (*Plan, error) {
	pl := &planner{Options: o, Plan: Plan{state: s, want: want, prune: o.Prune, Secrets: map[string]string{}}, have: s.File()}
	if len(want) == 0 && len(pl.have) > 0 && o.Prune { // as after a failed command before a pipe
		return nil, errors.New("nothing was changed, because the empty input would remove everything: check the input; to remove everything, give a file that contains only the line [fleet]")
	}
	all := File{keeperapi.Fleet: {}}
	for _, f := range []File{pl.have, want} {
		for _, scope := range f.Scopes() {
			for name, e := range f[scope] {
				all.put(scope, name, e)
			}
		}
	}
	for _, scope := range all.Scopes() {
		if len(want[scope]) > 0 && !s.hasNodeIn(scope) {
			pl.note("no node has %s yet: its values will apply to nodes that join with it", scope)
		}
		for _, name := range sorted(all[scope]) {
			if !pl.mistakes.full() {
				pl.mistakes.add(pl.compare(scope, name))
			}
		}
	}
	if s.Whole {
		pl.checkOverlaps(all)
		pl.compareSettings(all)
	}
	pl.mistakes.add(pl.compareTokens())
	if err := pl.mistakes.err(); err != nil {
		return nil, err
	}
	if n := len(pl.Knobs) + len(pl.Items); n > changesMax {
		return nil, fmt.Errorf("%d changes exceed the limit of %d in one revision: apply the file in parts", n, changesMax)
	}
	return &pl.Plan, nil
}

func (s *State) hasNodeIn(scope keeperapi.Scope) bool {
	return scope == keeperapi.Fleet || slices.ContainsFunc(s.Nodes, func(n keeperapi.NodeInfo) bool { return scope.Covers(n.ID, n.Labels) })
}

// compare plans one knob or item, and checks a setting.
func (pl *planner) compare(scope keeperapi.Scope, name string) error {
	e, inFile := pl.want[scope][name]
	item, isItem := configitem.OfKnob(name)
	k, key := pl.state.knob(name), nodeconfig.Find(name)
	switch {
	case (isItem || isSetting(name)) && !pl.state.Whole:
		return fmt.Errorf("%s: %s is not a knob: use pushctl apply for this file", e.Where, name)
	case isItem:
		return pl.compareItem(scope, item)
	case isSetting(name) && (!inFile || e.Value == omit{}):
		return nil
	case isSetting(name):
		if err := cmp.Or(key.Check(e.Value), configitem.CheckSetting(e.Value)); err != nil {
			return fmt.Errorf("%s: %s: %w", e.Where, name, err)
		}
		return nil
	case k != nil:
		return pl.compareKnob(scope, k)
	case configitem.AppKnob(name) != nil:
		return pl.compareKnob(scope, &keeperapi.KnobInfo{Decl: *configitem.AppKnob(name)})
	case key != nil:
		return fmt.Errorf("%s: %s is a setting of each host, which the keepers do not distribute: put it into pushd.toml", e.Where, name)
	}
	known := nodeconfig.LiveKeys()
	for _, k := range slices.Concat(pl.state.Knobs, pl.state.Items) {
		known = append(known, k.Name)
	}
	return &keeperapi.Error{Code: keeperapi.CodeUnknownKnob,
		Message: fmt.Sprintf("%s: there is no key %.100q%s", e.Where, name, suggest(name, known, "see pushctl knob list"))}
}

func (pl *planner) compareKnob(scope keeperapi.Scope, k *keeperapi.KnobInfo) error {
	now := pl.state.value(scope, k.Name)
	change := keeperapi.Assign{Knob: k.Name, Scope: scope}
	e, wanted := pl.wanted(scope, k.Name)
	switch {
	case wanted:
		var err error
		if change.Value, err = valueOf(k, e.Value); err != nil {
			return fmt.Errorf("%s: %w", e.Where, err)
		}
		if now.Lasting() != nil && now.Lasting().Value == change.Value {
			return nil
		}
	case now.Lasting() == nil || pl.keeps(scope, k.Name):
		return nil
	default:
		change.Unset = true
	}
	if wanted && k.Nodes == 0 && configitem.AppKnob(k.Name) != nil {
		pl.note("%s applies once a node has its application", k.Name)
		change.Lasting = true
	}
	pl.Knobs = append(pl.Knobs, pl.lasting(change))
	return nil
}

// lasting marks a change that an ordinary one could not make. The others also work with keepers of the last release.
func (p *Plan) lasting(a keeperapi.Assign) keeperapi.Assign {
	if now := p.state.value(a.Scope, a.Knob); now != nil && now.Deadline != 0 {
		p.note("%s keeps its temporary value %s until %s, and is then %s",
			Place(a.Scope, a.Knob), now.Value, now.Deadline.Go().Format("2006-01-02 15:04:05 MST"), cmp.Or(a.Value, "unset"))
		a.Lasting = true
	}
	a.Lasting = a.Lasting || !a.Unset && a.Scope.Layer() == keeperapi.LayerNode && !p.state.hasNodeIn(a.Scope)
	return a
}

// valueOf returns the value of a knob in the keepers' form.
func valueOf(k *keeperapi.KnobInfo, value any) (string, error) {
	if _, isList := value.([]any); isList && k.Type != "enum" && !k.List() {
		return "", fmt.Errorf("%s takes one value, not a list: remove the brackets", k.Name)
	}
	text, err := textOf(value)
	if err != nil {
		return "", fmt.Errorf("%s: %w", k.Name, err)
	}
	canonical, err := k.Canonical(text)
	_, isBool := value.(bool)
	_, isNumber := value.(int64)
	switch {
	case err == nil:
	case k.Variants > 1: // the keepers know what each node takes
		return text, nil
	case isBool:
		err = fmt.Errorf("%s cannot be %t: write a value like its default, %q", k.Name, value, k.Default)
	case isNumber && k.Type == "duration" && value != int64(0):
		err = fmt.Errorf(`%s: %s has no unit: write "%[2]ss" or "%[2]sms", with the quotes`, k.Name, text)
	}
	return canonical, err
}

// textOf returns the value of a knob as a command line would give it.
func textOf(value any) (string, error) {
	switch v := value.(type) {
	case string:
		return v, nil
	case int64:
		return strconv.FormatInt(v, 10), nil
	case bool:
		return map[bool]string{true: "on", false: "off"}[v], nil
	case []any:
		entries, err := stringsOf(v)
		if len(entries) == 0 {
			return "[]", err
		}
		return textlist.Join(entries), err
	}
	return "", errors.New(`invalid value: write a number, or a string such as "64KiB"`)
}

func stringsOf(value any) (texts []string, err error) {
	list, isList := value.([]any)
	for _, entry := range list {
		text, isText := entry.(string)
		texts, isList = append(texts, text), isList && isText
	}
	if !isList {
		return nil, errors.New("invalid value: write a list of strings")
	}
	return texts, nil
}

// compareItem keeps the keys at the top of a table that the file omits, such as applications.
func (pl *planner) compareItem(scope keeperapi.Scope, item configitem.Item) (err error) {
	have, exists := pl.have[scope][item.Knob()]
	e, wanted := pl.wanted(scope, item.Knob())
	change := ItemChange{Scope: scope, Item: item, Where: e.Where, private: refersToPublic(item, nil, e.Value)}
	switch {
	case !wanted && (!exists || pl.keeps(scope, item.Knob())):
		return nil
	case !wanted:
	case item.Form != configitem.FormTable:
		change.Template, err = pl.document(item, e, exists)
		same := reflect.DeepEqual(have.Value, e.Value) || change.Template == nil && !exists
		if err != nil || same || exists && string(change.Template) == configitem.Hidden {
			return err
		}
	default:
		before, _ := have.Value.(table)
		next, err := pl.tableOf(e, before)
		if err != nil {
			return err
		}
		for _, key := range sorted(before) {
			if next[key] == nil && pl.keeps(scope, item.Knob()+"."+key) {
				next[key] = before[key]
			}
		}
		if exists && reflect.DeepEqual(before, next) || !exists && len(next) == 0 && scope == keeperapi.Fleet {
			return nil
		}
		change.Template = configitem.TableText(next)
	}
	pl.Items = append(pl.Items, change)
	return nil
}

// Txn uploads the new versions of items, which changes nothing yet, and returns the whole change: items before the
// knobs that they may bring. It is refused if one of its knobs has changed since the state was read.
func (p *Plan) Txn(ctx context.Context, c *keeperapi.Client) (keeperapi.Txn, error) {
	txn := keeperapi.Txn{Tokens: p.Tokens, IfRev: new(p.state.Revision())}
	for _, change := range p.Items {
		old := p.state.document(change.Scope, change.Item.Knob())
		info, err := c.PutDocument(ctx, keeperapi.DocumentRequest{Template: true, Against: old,
			Document: keeperapi.Document{Item: change.Item.Name, Content: change.Template}})
		if refusal, ok := errors.AsType[*keeperapi.Error](err); ok && refusal.Code == keeperapi.CodeSyntax && change.Where != "" {
			err = fmt.Errorf("%s: %w", change.Where, err)
		}
		if err != nil {
			return txn, err
		}
		if info.ID != old {
			txn.Changes = append(txn.Changes, p.lasting(keeperapi.Assign{Knob: change.Item.Knob(), Scope: change.Scope, Value: info.ID, Unset: info.ID == ""}))
		}
	}
	txn.Changes = append(txn.Changes, p.Knobs...)
	return txn, nil
}

// Conceal masks the values in the description of each item in which a reference gives a value that is no secret to the keepers.
func (p *Plan) Conceal(a *keeperapi.Answer) {
	for _, d := range a.Changes {
		if d.Item == nil || !slices.ContainsFunc(p.Items, func(c ItemChange) bool { return c.private && c.Item.Knob() == d.Knob }) {
			continue
		}
		for _, lines := range [][]string{d.Item.Removed, d.Item.Added} {
			for i, line := range lines {
				if field, _, isField := strings.Cut(line, " = "); isField {
					lines[i] = field + " = " + redact.Mask
				} else if !strings.HasPrefix(line, "[") {
					lines[i] = redact.Mask
					for j := range a.Warnings { // they quote the entries of a list
						a.Warnings[j].Text = strings.ReplaceAll(a.Warnings[j].Text, line, redact.Mask)
					}
				}
			}
		}
	}
}

// On returns the values that the plan's knobs will have on a node, and leaves out those that stay the same there.
func (p *Plan) On(node string) map[string]string {
	changed := map[string]string{}
	for _, a := range p.Knobs {
		k := cmp.Or(p.state.knob(a.Knob), &keeperapi.KnobInfo{Decl: keeperapi.Decl{Name: a.Knob}})
		if after := p.state.valueOn(node, k, p.Knobs); after != p.state.valueOn(node, k, nil) {
			changed[a.Knob] = after
		}
	}
	return changed
}

// valueOn returns the lasting value of a knob on a node after some changes. The narrowest scope wins, then the newest
// value, and then the first name.
func (s *State) valueOn(node string, k *keeperapi.KnobInfo, changes []keeperapi.Assign) string {
	values := map[keeperapi.Scope]*keeperapi.Value{}
	for _, v := range k.Values {
		values[v.Scope] = v.Lasting()
	}
	for _, a := range changes {
		if a.Knob == k.Name && a.Unset {
			delete(values, a.Scope)
		} else if a.Knob == k.Name {
			values[a.Scope] = &keeperapi.Value{Value: a.Value, Revision: k.Last + 1}
		}
	}
	best, layer := &keeperapi.Value{Value: k.Default}, keeperapi.LayerDefault
	for _, scope := range slices.Sorted(maps.Keys(values)) {
		v := values[scope]
		if v != nil && s.Covers(scope, node) && (scope.Layer().Above(layer) || scope.Layer() == layer && v.Revision > best.Revision) {
			best, layer = v, scope.Layer()
		}
	}
	return best.Value
}
