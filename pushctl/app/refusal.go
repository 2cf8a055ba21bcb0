package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// unreachable says that no keeper answered.
type unreachable struct {
	addrs []string
	here  bool // the default places were tried
	error
}

func (e *unreachable) Error() string {
	if e.here {
		return "no keeper is running on this machine: nothing is listening at " + List(e.addrs, "or")
	}
	why := KeeperCause(e.error)
	for _, a := range e.addrs { // the client has put one in front already
		why = strings.TrimPrefix(why, a+": ")
	}
	return "cannot reach a keeper at " + List(e.addrs, "or") + ": " + why
}

// Unwrap gives the error of the last attempt.
func (e *unreachable) Unwrap() error { return e.error }

// List joins words: a, b or c.
func List(words []string, last string) string {
	n := len(words)
	if n < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:n-1], ", ") + " " + last + " " + words[n-1]
}

// SomeNames joins the first few names, and counts the others.
func SomeNames(names []string) string {
	const most = 5
	if len(names) > most {
		return table.Safe(fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most))
	}
	return table.Safe(List(names, "and"))
}

// KeeperCause is cause in a keeper's words.
func KeeperCause(err error) string {
	return strings.NewReplacer("no node", "no keeper", "the node", "the keeper").Replace(Cause(err))
}

// Advised says what to do about what keepers refuse, and about their silence.
func (f *Fleet) Advised(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	if _, told := errors.AsType[*hinted](err); told {
		return err
	}
	if e, ok := errors.AsType[*keeperapi.Error](err); ok {
		return f.refused(ctx, err, e)
	}
	if _, ofNode := errors.AsType[*SilentError](err); ofNode || !IsSilence(err) {
		return err
	}
	u := &unreachable{addrs: f.Addresses(), error: err}
	return Advise(u, unreachableHint(u))
}

// IsSilence tells errors of the way to the keepers from our own.
func IsSilence(err error) bool {
	switch {
	case err == nil, isUsage(err):
		return false
	case errors.Is(err, context.DeadlineExceeded), IsTimeout(err):
		return true
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return false
	}
	return IsNet(err) || isTLS(err)
}

// IsTransient tells refusals that a little later may be none.
func IsTransient(err error) bool {
	e, ok := errors.AsType[*keeperapi.Error](err)
	if !ok {
		return false
	}
	switch e.Code {
	case keeperapi.CodeNoLeader, keeperapi.CodeNotLeader, keeperapi.CodeBusy, keeperapi.CodeTimeout:
		return true
	}
	return false
}

func isUsage(err error) bool {
	_, ok := errors.AsType[usageError](err)
	return ok
}

// unreachableHint says what to try when no keeper answers.
func unreachableHint(u *unreachable) string {
	const (
		elsewhere = "  other keepers     pushctl --keeper ADDR,… …     a socket path, host:port or URL\n"
		local     = "  bypass keepers    pushctl knob get|set … --local   affects only one node"
	)
	switch err := u.error; {
	case secureCause(err) != "":
		return ""
	case slices.ContainsFunc(u.addrs, isSocketOfSpare):
		return "  this is a spare   its keeper is on standby: use a host with a keeper, or a context\n" + elsewhere + local
	case errors.Is(err, fs.ErrPermission):
		return "  run as root       sudo pushctl …\n" + elsewhere + local
	case slices.ContainsFunc(u.addrs, isSocketOfGateway):
		return "  no keeper here    this host runs only a node: use a host with a keeper, or a context\n" + elsewhere + local
	case errors.Is(err, context.DeadlineExceeded), IsTimeout(err):
		return "  wait longer       pushctl --timeout 30s …\n" + elsewhere + local
	}
	return "  start a keeper    systemctl start keeper     pushd without --keeper embeds one\n" + elsewhere + local
}

// withOn is how a command without a file narrows a change.
const withOn = "--on SCOPE"

// refused adds the next step to a keeper's refusal.
func (f *Fleet) refused(ctx context.Context, err error, e *keeperapi.Error) error {
	if f.guessed && wantsTLS(e) {
		return Advise(errors.New("a keeper runs on this machine, but pushctl has no context for it and cannot find its socket"),
			"  after --root DIR   pushctl --keeper DIR/run/keeper/keeper.sock …\n"+
				"  get a context      pushctl join TOKEN, with a token from pushctl invite --operator admin")
	}
	hint := refusalHint(e, f.Need)
	switch e.Code {
	case keeperapi.CodeUnknownKnob:
		err = f.didYouMean(ctx, err, e)
	case keeperapi.CodeRevision:
		hint = f.whoChanged(ctx, e.Knob) + hint
	case keeperapi.CodePreflight:
		if f.name == "apply" || f.name == "knob import" {
			hint = strings.Replace(hint, withOn, "a narrower table in the file", 1)
		}
		hint = refusals(e) + hint
	}
	if hint = unsaid(hint, e.Message+" pushctl "+f.name); hint == "" {
		return err
	}
	return Advise(err, hint)
}

// unsaid leaves the lines out whose command the message gives already.
func unsaid(hint, message string) string {
	var lines []string
	for l := range strings.SplitSeq(strings.TrimRight(hint, "\n"), "\n") {
		_, command, found := strings.Cut(l, "pushctl ")
		if !found || !strings.Contains(message, "pushctl "+strings.TrimSpace(command)) {
			lines = append(lines, l)
		}
	}
	return strings.Join(lines, "\n")
}

func wantsTLS(e *keeperapi.Error) bool {
	return strings.Contains(e.Error(), "HTTP request to an HTTPS server")
}

// refusalHint is the next step that follows from the code alone.
func refusalHint(e *keeperapi.Error, need keeperapi.Role) string {
	name := e.Knob
	if name == "" {
		name = "NAME"
	}
	if wantsTLS(e) {
		return "  the keeper uses TLS   put https:// before its address, or use a context: pushctl --context NAME …\n" +
			"  query only one node   pushctl --node SOCKET …"
	}
	switch e.Code {
	case keeperapi.CodeToken:
		return "  give a token      pushctl --token-file FILE …   or   PUSHCTL_TOKEN=…\n" +
			"  create a token    as an admin: pushctl keeper tokens add NAME --role " + string(need) + "\n" +
			"  without a token   on the keeper's machine, without --keeper: sudo pushctl …"
	case keeperapi.CodeRole:
		return "  create a token    as an admin: pushctl keeper tokens add NAME --role " + string(need) + "\n" +
			"  without a token   on the keeper's machine, without --keeper: sudo pushctl …"
	case keeperapi.CodeUnknownKnob:
		return "  list knobs        pushctl knob list"
	case keeperapi.CodeSyntax, keeperapi.CodeRange:
		if e.Knob == "" { // of a limit, not of a knob
			return ""
		}
		return "  allowed values    pushctl knob get " + name
	case keeperapi.CodeRevision:
		return "  list changes      pushctl knob history " + name
	case keeperapi.CodePreflight:
		if len(e.Refused) == 0 { // the keepers refused, not nodes
			return ""
		}
		if strings.Contains(e.Refused[0].Reason, "the guard already fails") {
			return "  nothing was changed; wait until pushctl status is healthy, or set the guard above the current level"
		}
		if reason := e.Refused[0].Reason; strings.Contains(reason, "inbox.trim_max") || strings.Contains(reason, "for all nodes at once") {
			return "" // a limit of the store has no scope, and the reason names the next command
		}
		return "  nothing was changed; choose another value, or exclude these nodes with " + withOn
	case keeperapi.CodeFrozen:
		return "  list freezes      pushctl knob freezes\n  unfreeze          pushctl knob thaw NAME     NAME as listed, or '*' for all"
	case keeperapi.CodeNoLeader, keeperapi.CodeNotLeader:
		return "  check keepers     pushctl keeper status\n" +
			"  query one keeper  on its machine: sudo pushctl --stale keeper status\n" +
			"  read stale data   pushctl --stale knob list\n" +
			"  bypass keepers    pushctl knob set … --local   affects only one node"
	case keeperapi.CodeSoaking:
		return "  skip the wait     pushctl knob rollout advance ID --force"
	case keeperapi.CodeReason:
		return "  give a reason     --why TEXT"
	case keeperapi.CodeUnknownNode:
		return "  list nodes        pushctl nodes"
	}
	return ""
}

// refusals lists the nodes that would not take a change, the first 10, unless
// the message names the only one.
func refusals(e *keeperapi.Error) string {
	const most = 10
	rs := e.Refused
	if len(rs) == 1 && strings.Contains(e.Message, rs[0].Reason) {
		return ""
	}
	var b strings.Builder
	for _, r := range rs[:min(most, len(rs))] {
		fmt.Fprintf(&b, "  %-16s  %s\n", table.Safe(r.Node), table.Safe(r.Reason))
	}
	if n := len(rs) - most; n > 0 {
		fmt.Fprintf(&b, "  and %s more\n", units.Plural(int64(n), "node"))
	}
	return b.String()
}

// didYouMean adds the name that was probably meant.
func (f *Fleet) didYouMean(ctx context.Context, err error, e *keeperapi.Error) error {
	if e.Knob == "" || strings.Contains(e.Message, "did you mean") {
		return err
	}
	ks, lerr := f.Knobs(ctx, keeperapi.Read{Stale: true})
	if lerr != nil { // the refusal is what counts
		return err
	}
	if best := knob.Closest(e.Knob, KnobNames(ks)); best != "" {
		return fmt.Errorf("%w: did you mean %s?", err, best)
	}
	return err
}

// NoSuch says that a name is not known, and which was probably meant.
func NoSuch(kind, name string, known []string) error {
	if best := knob.Closest(name, known); best != "" {
		return fmt.Errorf("unknown %s %q: did you mean %s?", kind, name, best)
	}
	return fmt.Errorf("unknown %s %q", kind, name)
}

// KnobNames are the names of knobs.
func KnobNames(ks []keeperapi.KnobInfo) []string {
	names := make([]string, len(ks))
	for i := range ks {
		names[i] = ks[i].Name
	}
	return names
}

// whoChanged says who turned the knob last, for a compare-and-set that came
// too late.
func (f *Fleet) whoChanged(ctx context.Context, name string) string {
	if name == "" {
		return ""
	}
	h, err := f.History(ctx, name, keeperapi.Read{Stale: true})
	if err != nil || len(h.Changes) == 0 {
		return ""
	}
	last := &h.Changes[len(h.Changes)-1]
	return "  " + table.ChangeLine(last, f.Now()) + "\n"
}
