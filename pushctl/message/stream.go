package message

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// streamAnswer sends standard input to a group as one streamed answer, with a chunk for each read.
func streamAnswer(e *app.Env, c *cli.Context) error {
	if c.String("group") == "" || c.Args().Present() || c.Bool("replace") || c.Bool("retain") || c.IsSet("key") || c.IsSet("ack-timeout") {
		return app.Usagef("send: --stream needs --group and reads standard input; it takes no DATA, --replace, --retain, --key or --ack-timeout")
	}
	o, err := e.Options(c)
	if err != nil {
		return err
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	s := pushdapi.Send{Group: c.String("group"), ID: cmp.Or(c.String("id"), strings.ToLower(rand.Text())), Class: c.String("class"),
		TTL: pushdapi.Duration(c.Duration("ttl")), Event: c.String("event"), Append: true}
	send := func(text []byte) (*pushdapi.Result, error) {
		s.Data, _ = json.Marshal(string(text)) // a string always encodes
		s.Chunk++
		return app.First(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Result, error) { return node.Send(ctx, s) })
	}
	failure := eachChunk(e.In, func(text []byte) error {
		_, err := send(text)
		if err != nil {
			s.Chunk--
		}
		return err
	})
	if failure != nil && s.Chunk == 0 {
		return failure
	}
	s.Done, s.Incomplete = true, failure != nil
	result, err := send(nil)
	if err := cmp.Or(failure, err); err != nil {
		return err
	}
	return o.Print(app.One(result, func() []string {
		return []string{"sent the answer " + s.ID + " in " + units.Plural(s.Chunk-1, "chunk")}
	}))
}

// eachChunk calls send with the whole characters of each read.
func eachChunk(in io.Reader, send func([]byte) error) error {
	buffer := make([]byte, 0, 4<<10)
	for {
		n, err := in.Read(buffer[len(buffer):cap(buffer)])
		buffer = buffer[:len(buffer)+n]
		whole := len(buffer)
		for whole > 0 && len(buffer)-whole < utf8.UTFMax-1 && !utf8.Valid(buffer[:whole]) {
			whole--
		}
		if !utf8.Valid(buffer[:whole]) || err != nil && whole < len(buffer) {
			return errors.New("standard input is not valid UTF-8: convert it, or encode binary data as base64")
		}
		if whole > 0 {
			if err := send(buffer[:whole]); err != nil {
				return err
			}
		}
		buffer = buffer[:copy(buffer, buffer[whole:])]
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
