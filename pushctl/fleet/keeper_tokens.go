package fleet

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func keeperTokensCommand(e *app.Env) *cli.Command {
	show := e.OnFleet(0, 0, keeperapi.RoleAdmin, tokensList)
	return &cli.Command{
		Name: "tokens", Usage: "manage API tokens", UsageText: "pushctl keeper tokens [list|add|remove]",
		Description: `A token grants access to the keepers' API and to the nodes' API (pushfleetd --api). Each token has one of four roles. The "publish" role can only send messages through nodes. The "read" role can inspect the fleet. The "operate" role can also change runtime settings, close connections, mirror traffic and publish. The "admin" role can also manage tokens, limits and cluster members, and make emergency changes. Keepers and nodes store only a hash of each token.

  pushctl keeper tokens
  pushctl keeper tokens add maria --role operate --for 90d
  pushctl keeper tokens add shop --role publish --only send --users 'shop:*'
  pushctl keeper tokens remove maria`,
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "list all tokens", UsageText: "pushctl keeper tokens list", Description: "  pushctl keeper tokens list", Action: show},
			{Name: "add", Usage: "create a token and print its secret once", UsageText: "pushctl keeper tokens add NAME --role ROLE [--for TIME]\npushctl keeper tokens add NAME --role publish [--only CALL] [--users NAME]",
				Description: `A token with the "publish" role can be restricted to certain API calls. It can also be restricted to certain users and groups, by name or by prefix, and then cannot reach any others. If a node runs without keepers ("--keeper off"), use --to to add the token to that node's token file. The node reads the file given with "pushfleetd --api-tokens-file".

  pushctl keeper tokens add maria --role operate --for 90d > token
  pushctl keeper tokens add shop --role publish --users 'shop:*' --groups news
  pushctl keeper tokens add shop --role publish --only send,kick --for 90d
  pushctl keeper tokens add shop --role publish --to tokens.json > token`,
				Flags: []cli.Flag{
					app.ChoiceFlag("role", "give the token this `ROLE`: publish, read, operate or admin", "", []string{string(keeperapi.RolePublish), string(keeperapi.RoleRead), string(keeperapi.RoleOperate), string(keeperapi.RoleAdmin)}),
					&cli.GenericFlag{Name: "for", Aliases: []string{"expires"}, Usage: "expire after `TIME`, such as 90d or 12h (default: never)", Value: &app.Span{}},
					&cli.StringSliceFlag{Name: "only", Usage: "allow only the API calls named in `CALL`, chosen from " + strings.Join(keeperapi.Calls(), ", ")},
					&cli.StringSliceFlag{Name: "app", Usage: "allow only the users and groups of application `NAME`; repeatable"},
					&cli.StringSliceFlag{Name: "users", Usage: "allow only the user `NAME`, or a prefix such as 'shop:*'; repeatable"},
					&cli.StringSliceFlag{Name: "groups", Usage: "allow only the group `NAME`, or a prefix such as 'shop:*'; repeatable"},
					&cli.GenericFlag{Name: "event-age-max", Usage: "count a message as late if its event_time is more than `TIME` ago (default: 5m)", Value: &app.Span{}},
					&cli.StringFlag{Name: "to", Usage: "add the token to `FILE` instead of the keepers, for a node without keepers"},
					&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the audit log"},
				},
				Action: func(c *cli.Context) error {
					if c.String("to") != "" {
						return tokensAddTo(e, c)
					}
					return e.OnFleet(1, 1, keeperapi.RoleAdmin, tokensAdd)(c)
				}},
			{Name: "remove", Usage: "remove a token", UsageText: "pushctl keeper tokens remove NAME [--why TEXT]",
				Description:  "  pushctl keeper tokens remove maria",
				Flags:        []cli.Flag{&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the audit log"}},
				BashComplete: app.FirstWord(tokensInReach),
				Action:       e.OnFleet(1, 1, keeperapi.RoleAdmin, tokensRemove)},
		},
		Action: app.OrUnknown("keeper", show),
	}
}

func tokensList(f *app.Fleet, c *cli.Context) error {
	ts, err := f.Tokens(c.Context, f.Read)
	if err != nil {
		return err
	}
	return f.Print(app.Rows(ts, func() []string { return table.Tokens(ts, f.Now(), f.Wide(), f.Style) }))
}

// newToken is the only place where a secret is ever shown.
type newToken struct {
	Name string         `json:"name"`
	Role keeperapi.Role `json:"role"`
	keeperapi.Rights
	Expires keeperapi.Time `json:"expires_ms,omitempty"`
	Token   string         `json:"token"`
}

func tokensAdd(f *app.Fleet, c *cli.Context) error {
	t, err := askedToken(f.Options, c)
	if err != nil {
		return err
	}
	set := keeperapi.TokenSet{Name: t.Name, Role: t.Role, Rights: t.Rights, Hash: keeperapi.HashToken(t.Token), Expires: t.Expires}
	if _, err := f.SetToken(c.Context, keeperapi.TokenRequest{TokenSet: set, Ask: keeperapi.Ask{Why: c.String("why")}}); err != nil {
		return err
	}
	return tellToken(f.Options, t)
}

// tokensAddTo makes a token for a node that reads them from a file.
func tokensAddTo(e *app.Env, c *cli.Context) error {
	if err := app.WantArgs(c, 1, 1); err != nil {
		return err
	}
	o, err := e.Rendering(c)
	if err != nil {
		return err
	}
	t, err := askedToken(o, c)
	if err != nil {
		return err
	}
	tok := keeperapi.Token{Name: t.Name, Role: t.Role, Rights: t.Rights, Hash: keeperapi.HashToken(t.Token), Expires: t.Expires, At: keeperapi.TimeOf(o.Now())}
	if err := addToFile(c.String("to"), &tok); err != nil {
		return fmt.Errorf("--to %s: %w", c.String("to"), err)
	}
	return tellToken(o, t)
}

// addToFile adds a line to a file of tokens. One that cannot be read as such is
// left alone.
func addToFile(path string, tok *keeperapi.Token) error {
	saved, err := textfile.ReadRaw(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := textfile.Decode(saved)
	if err != nil {
		return fmt.Errorf("the file %w", err)
	}
	line := keeperapi.FormatTokens([]keeperapi.Token{*tok})
	if len(text) > 0 && text[len(text)-1] != '\n' {
		line = append([]byte("\n"), line...)
	}
	if _, err := keeperapi.ParseTokens(slices.Concat(text, line)); err != nil {
		return err
	}
	if !bytes.Equal(saved, text) { // appending would mix two encodings
		return app.WriteFile(path, app.Shared, app.Content(slices.Concat(text, line)))
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(line)
	return errors.Join(err, f.Close())
}

// askedToken is what the flags ask for, with a secret that is drawn.
func askedToken(o *app.Options, c *cli.Context) (*newToken, error) {
	if c.String("role") == "" {
		return nil, app.Usagef("keeper tokens add: --role is required: use publish, read, operate or admin")
	}
	for _, flag := range []string{"only", "app", "users", "groups"} { // no limit at all must not be the result of an unset variable
		if names := app.Several(c, flag); c.IsSet(flag) && len(names) == 0 || slices.Contains(names, "") {
			return nil, app.Usagef("keeper tokens add: --%s is empty: give a name, or leave the flag out", flag)
		}
	}
	t := &newToken{Name: c.Args().First(), Role: keeperapi.Role(c.String("role")), Token: rand.Text(),
		Rights: keeperapi.Rights{Only: app.Several(c, "only"), Users: app.Several(c, "users"), Groups: app.Several(c, "groups")}}
	if age := c.Generic("event-age-max").(*app.Span).D; age > 0 {
		t.EventAgeMS = max(1, age.Milliseconds())
	}
	for _, name := range app.Several(c, "app") {
		t.Users, t.Groups = append(t.Users, name+":*"), append(t.Groups, name+":*")
	}
	if err := t.Check(t.Role); err != nil {
		return nil, app.Usagef("keeper tokens add: %w", err)
	}
	if d := c.Generic("for").(*app.Span).D; d > 0 {
		t.Expires = keeperapi.TimeOf(o.Now().Add(d))
	}
	return t, nil
}

func tellToken(o *app.Options, t *newToken) error {
	if o.ForPeople() {
		for _, l := range tokenNote(t, o.Now()) {
			if _, err := o.Err.Write([]byte(l + "\n")); err != nil {
				return err
			}
		}
	}
	return o.Print(app.One(t, func() []string { return []string{t.Token} }))
}

// tokenNote stands beside the token, on the other stream, so that it can be
// sent to a file alone.
func tokenNote(t *newToken, now time.Time) []string {
	good := "indefinitely"
	if t.Expires != 0 {
		good = "for " + table.Span(t.Expires.Go().Sub(now).Round(time.Second))
	}
	use := "  PUSHCTL_TOKEN=… pushctl …   or   pushctl --token-file FILE …"
	if t.Role == keeperapi.RolePublish {
		use = `  curl -H "Authorization: Bearer …" https://NODE/v1/send …     NODE is the pushfleetd --api address`
	}
	return []string{"token " + table.Safe(t.Name) + ", " + string(t.Role) + ", valid " + good + ". It is shown only once. Usage:", use}
}

func tokensRemove(f *app.Fleet, c *cli.Context) error {
	name := c.Args().First()
	tokens, err := f.Tokens(c.Context, keeperapi.Read{}) // first, because callers may remove their own token
	if err != nil {
		return err
	}
	joins, _ := f.JoinTokens(c.Context) // only for a note, so a failure must not prevent the removal
	notes := removalNotes(name, tokens, joins)
	r := keeperapi.TokenRequest{TokenSet: keeperapi.TokenSet{Name: name, Remove: true}, Ask: keeperapi.Ask{Why: c.String("why")}}
	a, err := f.SetToken(c.Context, r)
	if err != nil {
		return err
	}
	return f.Print(app.One(a, func() []string {
		return append([]string{table.Rev(a.Revision) + "  token " + table.Safe(name) + " removed"}, notes...)
	}))
}

// removalNotes describes what the removal of an admin token does to the credentials that were created with it.
func removalNotes(name string, tokens []keeperapi.Token, joins []keeperapi.JoinToken) (notes []string) {
	if !slices.ContainsFunc(tokens, func(t keeperapi.Token) bool { return t.Name == name && t.Role == keeperapi.RoleAdmin }) {
		return nil
	}
	for _, j := range joins {
		if j.Creator == nil {
			notes = append(notes, "still valid: join token "+table.Safe(j.ID)+" of an unknown creator; see pushctl invite list")
		} else if j.Creator.Token == name {
			notes = append(notes, "join token "+table.Safe(j.ID)+" revoked")
		}
	}
	for _, t := range tokens {
		if t.Who == name && t.Name != name {
			notes = append(notes, fmt.Sprintf("still valid: token %s (%s), created by %s", table.Safe(t.Name), t.Role, table.Safe(name)))
		}
	}
	return notes
}

func keeperLimitsCommand(e *app.Env) *cli.Command {
	show := e.OnFleet(0, 0, keeperapi.RoleRead, limitsShow)
	return &cli.Command{
		Name: "limits", Usage: "show or change the keepers' storage limits", UsageText: "pushctl keeper limits [set NAME VALUE]",
		Description: "  pushctl keeper limits\n  pushctl keeper limits set history_max 200\n  pushctl keeper limits set forget 30d",
		Subcommands: []*cli.Command{{
			Name: "set", Usage: "change one of the keepers' storage limits", UsageText: "pushctl keeper limits set NAME VALUE",
			Description:  "  pushctl keeper limits set history_max 200\n  pushctl keeper limits set forget 30d",
			BashComplete: app.FirstWord(func(*app.Typing) []app.Candidate { return app.PlainWords(limitNames()) }),
			Action:       e.OnFleet(2, 2, keeperapi.RoleAdmin, limitsSet),
		}},
		Action: app.OrUnknown("keeper", show),
	}
}

func limitsShow(f *app.Fleet, c *cli.Context) error {
	l, err := f.Limits(c.Context, f.Read)
	if err != nil {
		return err
	}
	return f.Print(app.One(l, func() []string { return table.Limits(l) }))
}

func limitsSet(f *app.Fleet, c *cli.Context) error {
	l, err := f.Limits(c.Context, keeperapi.Read{})
	if err != nil {
		return err
	}
	if err := changeLimit(l, c.Args().Get(0), c.Args().Get(1)); err != nil {
		return err
	}
	if err := f.SetLimits(c.Context, *l); err != nil {
		return err
	}
	return limitsShow(f, c)
}

// changeLimit sets one by its name.
func changeLimit(l *keeperapi.Limits, name, value string) error {
	if name == "forget" {
		var s app.Span
		if err := s.Set(value); err != nil {
			return app.Usagef("keeper limits set: invalid value %s for the limit \"forget\": %w", value, err)
		}
		l.ForgetMS = s.D.Milliseconds()
		return nil
	}
	n, err := quantity.Whole(value, quantity.Count)
	if err != nil {
		return app.Usagef("keeper limits set %s %s: expected a whole number", name, value)
	}
	for _, x := range countLimits(l) {
		if x.name == name {
			*x.n = int(n)
			return nil
		}
	}
	return app.Advise(app.Misuse(app.NoSuch("limit", name, limitNames())), "  list limits       pushctl keeper limits")
}

type countLimit struct {
	name string
	n    *int
}

func countLimits(l *keeperapi.Limits) []countLimit {
	return []countLimit{{"history_max", &l.History}, {"audit_max", &l.Audit}, {"ids_max", &l.IDs}, {"events_max", &l.Events},
		{"rollouts_max", &l.Rollouts}, {"nodes_max", &l.Nodes}, {"values_max", &l.Values}, {"tokens_max", &l.Tokens}}
}

func limitNames() []string {
	names := []string{"forget"}
	for _, x := range countLimits(&keeperapi.Limits{}) {
		names = append(names, x.name)
	}
	return names
}
