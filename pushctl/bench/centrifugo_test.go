package bench

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushctl/bench/users"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// centrifugo runs the users on Centrifugo's JSON protocol. The token subscribes a user to its groups and to a channel with
// its own name, and all channels are recovered. scripts/bench/users.py starts the servers.
type centrifugo struct {
	listeners []netip.AddrPort
	scheme    string
	client    *http.Client
	sign      func(map[string]any) (string, error)
}

func findCentrifugo(c *cli.Context, u *Users) (err error) {
	g := &centrifugo{scheme: "http"}
	for address := range strings.FieldsSeq(os.Getenv("CENTRIFUGO_NODES")) {
		g.listeners = append(g.listeners, netip.MustParseAddrPort(address))
	}
	if c.Bool("tls") {
		g.scheme, u.Swarm.TLS = "https", &tls.Config{InsecureSkipVerify: true}
	}
	g.client = &http.Client{Transport: &http.Transport{TLSClientConfig: u.Swarm.TLS.Clone(), MaxIdleConnsPerHost: 16}}
	u.Gateway, u.Swarm.Target = g, g.listeners[0]
	g.sign, err = signer(c, map[string]any{})
	return err
}

func (g *centrifugo) Nodes() int { return len(g.listeners) }

func (g *centrifugo) Ready(ctx context.Context, node int) bool {
	_, err := g.post(ctx, node, "/health", nil)
	return err == nil
}

func (g *centrifugo) post(ctx context.Context, node int, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, g.scheme+"://"+g.listeners[node].String()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := g.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

func (g *centrifugo) Publish(ctx context.Context, node int, batch []users.Message) error {
	var commands []string
	for _, m := range batch {
		commands = append(commands, fmt.Sprintf(`{"publish":{"channel":%q,"idempotency_key":%q,"data":%s}}`, m.User+m.Group, m.ID, m.Data))
	}
	replies, err := g.post(ctx, node, "/api/batch", []byte(`{"parallel":true,"commands":[`+strings.Join(commands, ",")+"]}"))
	if err == nil && bytes.Count(replies, []byte(`"publish"`)) != len(batch) {
		err = fmt.Errorf("not all messages were accepted: %.100s", replies)
	}
	return err
}

func (g *centrifugo) Token(user string, groups []string) (string, error) {
	return g.sign(map[string]any{"sub": user, "channels": append(groups, user)})
}

// Login takes a position for EPOCH:OFFSET.
func (g *centrifugo) Login(node int, s *users.Session) (swarm.Request, []byte) {
	var subs []string
	for _, p := range s.Positions {
		epoch, offset, _ := strings.Cut(p.Position, ":")
		subs = append(subs, fmt.Sprintf(`%q:{"recover":true,"epoch":%q,"offset":%s}`, p.Group, epoch, offset))
	}
	return swarm.Request{Target: g.listeners[node], Proto: push.ProtoWS, Path: "/connection/websocket"},
		fmt.Appendf(nil, `{"id":1,"connect":{"token":%q,"subs":{%s}}}`, s.Token, strings.Join(subs, ","))
}

func (g *centrifugo) Read(s *users.Session, frame []byte) (e users.Event) {
	type publication struct {
		Data   users.Payload
		Offset uint64
	}
	receive := func(channel string, p publication) {
		e.Messages = append(e.Messages, p.Data)
		for _, old := range s.Positions {
			if epoch, _, _ := strings.Cut(old.Position, ":"); old.Group == channel {
				s.SetPosition(channel, epoch+":"+strconv.FormatUint(p.Offset, 10))
			}
		}
	}
	for line := range bytes.Lines(frame) {
		var reply struct {
			Error *struct{ Message string }
			Push  struct {
				Channel string
				Pub     *publication
			}
			Connect *struct {
				Subs map[string]struct {
					Epoch         string
					Offset        uint64
					Recovered     bool
					WasRecovering bool `json:"was_recovering"`
					Publications  []publication
				}
			}
		}
		switch err := json.Unmarshal(line, &reply); {
		case err != nil:
		case string(bytes.TrimSpace(line)) == "{}":
			e.Reply = []byte("{}")
		case reply.Error != nil:
			e.Refusal = reply.Error.Message
		case reply.Push.Pub != nil:
			receive(reply.Push.Channel, *reply.Push.Pub)
		case reply.Connect != nil:
			e.LoggedIn = true
			for channel, sub := range reply.Connect.Subs {
				s.SetPosition(channel, sub.Epoch+":"+strconv.FormatUint(sub.Offset, 10))
				e.Gap = e.Gap || sub.WasRecovering && !sub.Recovered
				for _, p := range sub.Publications {
					receive(channel, p)
				}
			}
		}
	}
	return e
}

func (g *centrifugo) Ack(*users.Session) []byte { return nil }
