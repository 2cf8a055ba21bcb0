// Package message has the commands that send messages, and receive them as a
// client does.
package message

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/jsontext"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// dataMax bounds what is read of a file or standard input, in bytes; the
// node's own bound is lower.
const dataMax = 16 << 20

func sendFlags() []cli.Flag {
	return []cli.Flag{
		app.ChoiceFlag("class", "send the message with this delivery `CLASS`: normal, volatile or stored", "", []string{"normal", "volatile", "stored"}),
		&cli.DurationFlag{Name: "ttl", Usage: "drop the message if it is not delivered within `TIME`"},
		&cli.DurationFlag{Name: "ack-timeout", Usage: "with --class stored: emit an \"unacked\" event if the user has not acknowledged the message within `TIME`"},
		&cli.StringFlag{Name: "id", Usage: "use `ID` as the message ID; a user does not receive duplicates with the same ID"},
		&cli.StringFlag{Name: "key", Usage: "replace a queued message with the same `KEY` (applies only if the queue's policy is \"coalesce\")"},
		&cli.StringFlag{Name: "event", Usage: "use `NAME` as the message's event name"},
		&cli.BoolFlag{Name: "retain", Usage: "with --group: keep the message as the group's last value for new subscribers"},
		&cli.StringFlag{Name: "group", Usage: "send to every member of `GROUP`"},
	}
}

// Send sends a message to users or a group.
func Send(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "send", Category: "messages", Usage: "send a message to users or a group",
		UsageText: "pushctl send USER… DATA\npushctl send --group GROUP DATA\npushctl send --group GROUP --stream",
		Description: `DATA is a JSON value, "@FILE" to read a file, or "-" to read standard input. Data that is not JSON is sent as a string. In a fleet, the node forwards the message to the other nodes.

  pushctl send u-88121 '{"text":"hello"}'
  pushctl send u-1 u-2 @offer.json --class volatile --ttl 10s
  pushctl send --group room:7 --id m-1 --replace '"corrected"'
  date | pushctl send --group ops -
  make | pushctl send --group builds --stream`,
		Flags: append(sendFlags(), &cli.BoolFlag{Name: "replace", Usage: "edit the stored message with this --id, of one user or group"},
			&cli.BoolFlag{Name: "stream", Usage: "with --group: send standard input as a streamed answer, while it is being written"}),
		Action: func(c *cli.Context) error {
			if c.Bool("stream") {
				return streamAnswer(e, c)
			}
			least := 2
			if c.String("group") != "" {
				least = 1
			}
			if err := app.WantArgs(c, least, -1); err != nil {
				return err
			}
			words := c.Args().Slice()
			users, data := words[:len(words)-1], words[len(words)-1]
			if c.String("group") != "" && len(users) > 0 {
				return app.Usagef("send: give either users or --group, not both")
			}
			s := pushdapi.Send{Group: c.String("group"), Replace: c.Bool("replace")}
			if len(users) == 1 {
				s.User = users[0]
			} else {
				s.Users = users
			}
			return publish(e, c, s, data, (*pushdapi.Client).Send, (*pushdapi.Client).SendHere)
		},
	}
}

// Broadcast sends a message to everyone.
func Broadcast(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "broadcast", Category: "messages", Usage: "send a message to all clients",
		UsageText: "pushctl broadcast DATA [--group GROUP]\npushctl broadcast DATA --rate N/s [--group GROUP | --app NAME]",
		Description: `DATA is a JSON value, "@FILE" to read a file, or "-" to read standard input. With --rate, the broadcast runs as a background job that sends to the users who are currently connected. If the node that runs the job fails, another node can continue it. Use "pushctl job" to control the job. Jobs require a message store, so at least one node must run with --inbox. If you send to millions of users, also increase --timeout.

  pushctl broadcast '"maintenance at 22:00"'
  pushctl broadcast --group ops @notice.json
  pushctl broadcast --rate 5000/s --class stored --id sale '"half price"'`,
		Flags: append(sendFlags(), rateFlag(), &cli.StringFlag{Name: "app", Usage: "with --rate: send to the users of application `NAME`"}),
		Action: func(c *cli.Context) error {
			if err := app.WantArgs(c, 1, 1); err != nil {
				return err
			}
			if c.IsSet("app") && (c.String("app") == "" || !c.IsSet("rate")) {
				return app.Usagef("broadcast: --app needs an application name and must be used with --rate, as in --app shop --rate 5000/s")
			}
			return publish(e, c, pushdapi.Send{Group: c.String("group")}, c.Args().First(), (*pushdapi.Client).Broadcast, (*pushdapi.Client).BroadcastHere)
		},
	}
}

// publish completes a message from the flags and hands it to a node by via. If several are
// named, which may know nothing of each other, each takes it for its own connections.
func publish(e *app.Env, c *cli.Context, s pushdapi.Send, data string,
	via, each func(*pushdapi.Client, context.Context, pushdapi.Send) (*pushdapi.Result, error)) error {
	if c.IsSet("group") && s.Group == "" { // a variable that was not set must not mean everybody
		return app.Usagef("%s: --group is empty: name a group, or leave the flag out", app.Short(c.Command))
	}
	o, err := e.Options(c)
	if err != nil {
		return err
	}
	if s.Data, err = readData(data, e.In); err != nil {
		return err
	}
	s.Class, s.TTL, s.ID, s.Key = c.String("class"), pushdapi.Duration(c.Duration("ttl")), c.String("id"), c.String("key")
	s.Event, s.Retain, s.AckTimeout = c.String("event"), c.Bool("retain"), pushdapi.Duration(c.Duration("ack-timeout"))
	if err := jsontext.CheckNames([]string{s.User, s.Group, s.ID, s.Key, s.Event, c.String("app")}, s.Users); err != nil {
		return app.Misuse(err)
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	if c.IsSet("rate") {
		return startJob(o, c, nodes, s)
	}
	if len(nodes) > 1 && (s.Replace || s.Class == push.ClassStored.String()) { // each that has an inbox would store it
		if i := slices.IndexFunc(nodes, func(n *pushdapi.Client) bool { s, err := n.Stats(c.Context); return err == nil && s.Inbox != nil }); i >= 0 {
			nodes = nodes[i : i+1]
		}
	}
	all := []pushdapi.Send{s}
	if len(nodes) > 1 {
		via = each
	}
	if len(nodes) > 1 && len(s.Users) > 1 { // who is absent is told of each
		all = nil
		for _, user := range s.Users {
			one := s
			one.User, one.Users = user, nil
			all = append(all, one)
		}
	}
	sum := &pushdapi.Result{}
	var a *app.Answers[*pushdapi.Result]
	for _, s := range all {
		a = app.Ask(c.Context, nodes, func(ctx context.Context, n *pushdapi.Client) (*pushdapi.Result, error) { return via(n, ctx, s) })
		if len(a.Vals) == 0 {
			return a.Err()
		}
		if len(nodes) > 1 && s.User != "" {
			sum.Add(table.OfUser(a.Vals))
			continue
		}
		for _, r := range a.Vals {
			sum.Add(r)
		}
	}
	v := app.One(sum, func() []string { return []string{table.Result(sum)} })
	return cmp.Or(o.Print(v), a.Err())
}

// readData turns the DATA argument into JSON: literal, @FILE or - for in.
func readData(arg string, in io.Reader) (json.RawMessage, error) {
	b := []byte(arg)
	var err error
	switch {
	case arg == "-":
		b, err = readBounded(in)
	case strings.HasPrefix(arg, "@"):
		var f *os.File
		if f, err = os.Open(arg[1:]); err == nil {
			defer f.Close()
			b, err = readBounded(f)
		}
	}
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(b) {
		return nil, errors.New("DATA is not valid UTF-8: save it as UTF-8, or encode binary data as base64")
	}
	if json.Valid(b) {
		return json.RawMessage(strings.TrimSpace(string(b))), nil
	}
	// What looks like JSON but is not was meant to be.
	text := strings.TrimSpace(string(b))
	if text != "" && strings.ContainsRune(`{["`, rune(text[0])) {
		var v any
		err := json.Unmarshal(b, &v)
		if s, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, app.Usagef("DATA is not JSON at byte %d: %w", s.Offset, err)
		}
		return nil, app.Usagef("DATA is not JSON: %w", err)
	}
	return json.Marshal(strings.TrimSuffix(string(b), "\n"))
}

func readBounded(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, dataMax+1))
	if err == nil && len(b) > dataMax {
		return nil, fmt.Errorf("DATA is larger than %s", units.Bytes(dataMax))
	}
	if err != nil {
		return nil, err
	}
	b, err = textfile.ToUTF8(b)
	if err != nil {
		return nil, fmt.Errorf("DATA %w", err)
	}
	return b, nil
}
