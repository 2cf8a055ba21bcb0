package fleetfile

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

func tokenFields() []string {
	return []string{"role", "only", "users", "groups", "event_age_max", "expires"}
}

func rightsOf(r *keeperapi.Rights) map[string]*[]string {
	return map[string]*[]string{"only": &r.Only, "users": &r.Users, "groups": &r.Groups}
}

// tokenTable returns a token as the file has it. The order of its names has no meaning.
func tokenTable(t keeperapi.Token) table {
	fields := table{"role": string(t.Role)}
	for name, list := range rightsOf(&t.Rights) {
		if len(*list) > 0 {
			fields[name] = anys(slices.Sorted(slices.Values(*list)))
		}
	}
	if t.EventAgeMS != 0 {
		fields["event_age_max"] = quantity.FormatDuration(t.EventAge())
	}
	if t.Expires != 0 {
		fields["expires"] = t.Expires.Go()
	}
	return fields
}

func tokenOf(name string, fields table) (t keeperapi.Token, err error) {
	role, _ := fields["role"].(string)
	t.Name, t.Role = name, keeperapi.Role(role)
	if isHostAdmin(name) {
		return t, errors.New("pushctl init manages this token: remove it from the file")
	}
	if !t.Role.Known() {
		return t, errors.New("the role is missing or unknown: use publish, read, operate or admin")
	}
	for _, field := range sorted(rightsOf(&t.Rights)) {
		if fields[field] == nil {
			continue
		}
		list, err := stringsOf(fields[field])
		if len(list) == 0 { // it would allow everything
			return t, fmt.Errorf("%s: %w", field, cmp.Or(err, errors.New("the list is empty: give a name, or remove the key")))
		}
		*rightsOf(&t.Rights)[field] = list
	}
	if fields["event_age_max"] != nil {
		age, err := quantity.Duration(fmt.Sprint(fields["event_age_max"]))
		if err != nil {
			return t, fmt.Errorf("event_age_max: %w", err)
		}
		t.EventAgeMS = max(1, age.Milliseconds())
	}
	if fields["expires"] != nil {
		at, isTime := fields["expires"].(time.Time)
		if !isTime {
			return t, errors.New("expires is not a date: write 2030-01-31 or 2030-01-31T12:00:00Z, without quotes")
		}
		if strings.HasSuffix(at.Location().String(), "-local") { // so that the file means the same on every machine
			at = time.Date(at.Year(), at.Month(), at.Day(), at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), time.UTC)
		}
		t.Expires = max(1, keeperapi.TimeOf(at))
	}
	return t, t.Rights.Check(t.Role)
}

// compareTokens never removes the caller's token or one that nodes use. It refuses a change of the caller's role, as the
// keepers refuse a role that does not suffice for nodes.
func (pl *planner) compareTokens() error {
	caller := pl.state.Caller
	switch hidden := caller.Role != keeperapi.RoleAdmin; {
	case !pl.state.Whole && len(pl.want[tokens]) > 0:
		return errors.New("the file has API tokens, which are not knobs: use pushctl apply for it")
	case pl.state.Whole && hidden && pl.Getenv == nil:
		pl.Unread = pl.Unread || len(pl.want[tokens]) > 0
		return nil
	case pl.state.Whole && hidden && (len(pl.want[tokens]) > 0 || pl.Prune):
		return &keeperapi.Error{Code: keeperapi.CodeRole, Message: fmt.Sprintf("your role is %s, but [tokens] and --prune need admin", caller.Role)}
	}
	for _, name := range sorted(pl.want[tokens]) {
		e, wanted := pl.wanted(tokens, name)
		if !wanted {
			continue
		}
		t, err := tokenOf(name, e.Value.(table))
		if err == nil && name == caller.Token && t.Role != caller.Role {
			err = errors.New("you are using this token, and could not undo a change of its role: use another admin token")
		}
		if err != nil {
			pl.mistakes.add(fmt.Errorf("%s: token %.100s: %w", e.Where, name, err))
			continue
		}
		set := keeperapi.TokenSet{Name: name, Role: t.Role, Rights: t.Rights, Expires: t.Expires}
		have, exists := pl.have[tokens][name]
		switch expired := t.Expires != 0 && t.Expires <= keeperapi.TimeOf(pl.Now); {
		case expired && !exists:
			pl.note("the token %s has expired, and is not created", name)
			continue
		case expired:
			set = keeperapi.TokenSet{Name: name, Remove: true}
		case !exists:
			pl.Secrets[name] = rand.Text()
			set.Hash = keeperapi.HashToken(pl.Secrets[name])
		case reflect.DeepEqual(have.Value, tokenTable(t)):
			continue
		}
		pl.Tokens = append(pl.Tokens, set)
	}
	for _, name := range sorted(pl.have[tokens]) {
		switch _, wanted := pl.wanted(tokens, name); {
		case wanted || pl.keeps(tokens, name):
		case name == caller.Token:
			pl.note("the token %s stays, because you are using it", name)
		case slices.ContainsFunc(pl.state.Tokens, func(t keeperapi.Token) bool { return t.Name == name && len(t.Nodes) > 0 }):
			pl.note("the token %s stays, because nodes reach the keepers with it", name)
		default:
			pl.Tokens = append(pl.Tokens, keeperapi.TokenSet{Name: name, Remove: true})
		}
	}
	return nil
}
