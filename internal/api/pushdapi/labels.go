package pushdapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
)

// Labels are the properties by which connections are selected and grouped, apart from their groups and address.
type Labels struct {
	App      string `json:"app,omitempty"`
	Protocol string `json:"protocol,omitempty"`  // the name of the dialect, or else the transport
	Network  string `json:"network,omitempty"`   // wifi, cellular or other, according to the client
	Client   string `json:"client,omitempty"`    // NAME/VERSION, according to the client
	SocketID string `json:"socket_id,omitempty"` // of a dialect's client
}

// Labeled is a connection as a Selection sees it.
type Labeled struct {
	Labels
	Groups []string
	Peer   netip.Addr
}

// Selection selects the connections that match all of its fields that are set.
type Selection struct {
	Labels // Client also matches longer versions: "js/8" matches "js/8.4.0"
	Group  string
	Subnet netip.Prefix
}

// ParseSelection reads the parameters group, app, protocol, network, client and socket.
func ParseSelection(get func(name string) string) (Selection, error) {
	s := Selection{Group: get("group"), Labels: Labels{App: get("app"), Client: get("client"), SocketID: get("socket")}}
	var err error
	s.Protocol, err = parseProtocol(get("protocol"))
	if err != nil {
		return s, err
	}
	network := get("network")
	if kind := strings.ToLower(network); slices.Contains([]string{"", "wifi", "cellular", "other"}, kind) {
		s.Network = kind
		return s, nil
	}
	s.Subnet, err = netlist.ParseNetwork(network)
	if err != nil {
		return s, fmt.Errorf("unknown network %.60q; give wifi, cellular, other, an address or a range such as 10.1.0.0/16", network)
	}
	return s, nil
}

// Protocols lists the transports and dialects that Labels.Protocol can name.
func Protocols() []string {
	return append([]string{"ws", "sse", "stream", "poll"}, configitem.Dialects()...)
}

// parseProtocol returns the value of Labels.Protocol for any usual name of a protocol.
func parseProtocol(text string) (string, error) {
	name := strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(text))
	if text == "" || name == "none" || slices.Contains(Protocols(), name) { // none: closed before it chose a transport
		return name, nil
	}
	switch name {
	case "websocket", "websockets":
		return "ws", nil
	case "eventsource", "serversentevents":
		return "sse", nil
	case "streaming", "httpstream", "httpstreaming":
		return "stream", nil
	case "polling", "longpoll", "longpolling":
		return "poll", nil
	}
	return "", fmt.Errorf("unknown protocol %.60q; give one of %s", text, strings.Join(Protocols(), ", "))
}

func (s *Selection) values() url.Values {
	v := url.Values{}
	put(v, "group", s.Group)
	put(v, "app", s.App)
	put(v, "protocol", s.Protocol)
	put(v, "network", s.Network)
	put(v, "client", s.Client)
	put(v, "socket", s.SocketID)
	if s.Subnet.IsValid() {
		v.Set("network", s.Subnet.String())
	}
	return v
}

// All reports whether no field is set.
func (s *Selection) All() bool { return *s == Selection{} }

// Match reports whether a connection is selected. A group also matches without its application's prefix.
func (s *Selection) Match(c *Labeled) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	isGroup := func(group string) bool {
		app, name, _ := strings.Cut(group, ":")
		return group == s.Group || app == c.App && name == s.Group
	}
	rest, isClient := strings.CutPrefix(c.Client, s.Client)
	return is(s.App, c.App) && is(s.Protocol, c.Protocol) && is(s.Network, c.Network) && is(s.SocketID, c.SocketID) &&
		(s.Client == "" || isClient && (rest == "" || rest[0] == '/' || rest[0] == '.')) &&
		(!s.Subnet.IsValid() || s.Subnet.Contains(c.Peer.Unmap())) &&
		(s.Group == "" || slices.ContainsFunc(c.Groups, isGroup))
}

// Groupings lists the labels by which connections can be grouped. A channel is a group.
func Groupings() []string {
	return []string{"group", "channel", "app", "protocol", "network", "subnet", "client"}
}

// AppendKeys appends the connection's values for one of Groupings, or "" if it has none.
func (c *Labeled) AppendKeys(keys []string, by string) []string {
	switch {
	case (by == "group" || by == "channel") && len(c.Groups) > 0:
		return append(keys, c.Groups...)
	case by == "app":
		return append(keys, c.App)
	case by == "protocol":
		return append(keys, c.Protocol)
	case by == "network":
		return append(keys, c.Network)
	case by == "client":
		return append(keys, c.Client)
	case by == "subnet" && c.Peer.IsValid():
		addr, bits := c.Peer.Unmap(), 48
		if addr.Is4() {
			bits = 24
		}
		return append(keys, netip.PrefixFrom(addr, bits).Masked().String())
	}
	return append(keys, "")
}

// Bucket sums the connections that share the value of a label.
type Bucket struct {
	Key         string  `json:"key"`
	Connections int64   `json:"connections"`
	Late        int64   `json:"late"` // connections that wait for a second or more
	Queued      int64   `json:"queued"`
	Bytes       int64   `json:"bytes"` // see ConnRow.WaitingBytes
	In          float64 `json:"in"`
	Out         float64 `json:"out"`
	Drops       uint64  `json:"drops"`
	WaitSeconds float64 `json:"wait_seconds"` // the longest
	RTTSeconds  float64 `json:"rtt_seconds"`  // the longest

	Lost float64 `json:"lost,omitempty"`

	Silent int64 `json:"silent,omitempty"` // connections whose client does not answer

	HandledSeconds float64 `json:"handled_seconds,omitempty"` // the longest
}

// Bucket returns the sums for a single connection.
func (r *ConnRow) Bucket() Bucket {
	b := Bucket{Connections: 1, Queued: r.Queued, Bytes: r.WaitingBytes(), In: r.In, Out: r.Out, Drops: r.Drops, Lost: r.Lost,
		WaitSeconds: r.Wait.Seconds, RTTSeconds: r.RTTSeconds, HandledSeconds: r.HandledSeconds}
	if r.Wait.State == "unsure" {
		b.WaitSeconds = r.Wait.Low
	}
	if b.WaitSeconds >= 1 {
		b.Late = 1
	}
	if r.SilentSeconds > 0 {
		b.Silent = 1
	}
	return b
}

// Buckets holds buckets by key.
type Buckets map[string]*Bucket

// Add adds more connections to the bucket of a key.
func (all Buckets) Add(key string, more *Bucket) {
	b := all[key]
	if b == nil {
		b = &Bucket{Key: key}
		all[key] = b
	}
	b.Connections += more.Connections
	b.Late += more.Late
	b.Silent += more.Silent
	b.Queued += more.Queued
	b.Bytes += more.Bytes
	b.In += more.In
	b.Out += more.Out
	b.Drops += more.Drops
	b.Lost += more.Lost
	b.WaitSeconds = max(b.WaitSeconds, more.WaitSeconds)
	b.HandledSeconds = max(b.HandledSeconds, more.HandledSeconds)
	b.RTTSeconds = max(b.RTTSeconds, more.RTTSeconds)
}

// Worst returns the n buckets with the highest rank. Among equals, the busier and then the larger comes first.
func (all Buckets) Worst(rank func(*Bucket) float64, n int) []Bucket {
	list := make([]Bucket, 0, len(all))
	for _, b := range all {
		list = append(list, *b)
	}
	slices.SortFunc(list, func(a, b Bucket) int {
		return cmp.Or(cmp.Compare(rank(&b), rank(&a)), cmp.Compare(b.Out, a.Out), cmp.Compare(b.Connections, a.Connections), strings.Compare(a.Key, b.Key))
	})
	return list[:min(n, len(list))]
}

// IsSocketID reports whether a text has the form of the socket IDs that nodes give to a dialect's clients.
func IsSocketID(text string) bool {
	epoch, rest, _ := strings.Cut(text, ".")
	return epoch != "" && len(rest) > 10 && strings.Trim(epoch+rest, "0123456789") == ""
}
