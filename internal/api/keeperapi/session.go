package keeperapi

import "github.com/pushfleet/pushfleet/internal/diagnosis/chance"

// A node keeps one session with the leader: GET /v1/session with
// "Upgrade: pushfleet-session.v1", then one JSON object a line in both
// directions. The node says hello and gets a Welcome, then all that it must
// hold, then what changes. A member that does not lead answers the request with
// an Error of code not_leader, whose Leader is where to go.

// SessionProtocol is what the Upgrade header says.
const SessionProtocol = "pushfleet-session.v1"

// FrameMax bounds one line of a session, in bytes.
const FrameMax = 8 << 20

// NodeFrame is what a node says; one field is set.
type NodeFrame struct {
	Hello   *Hello   `json:"hello,omitempty"` // first, again after Need, and with the Definition when the node has declared more knobs
	Ack     *Ack     `json:"ack,omitempty"`   // after each Knobs or Delta
	Beat    *Beat    `json:"beat,omitempty"`
	Checked *Checked `json:"checked,omitempty"`
	Broke   *Broke   `json:"broke,omitempty"`
	Drift   *Drifts  `json:"drift,omitempty"` // whenever the list has changed
	Peer    *Peer    `json:"peer,omitempty"`  // when it is other than in Hello
	Leave   bool     `json:"leave,omitempty"` // the node stops in good order
}

// Hello opens a session.
type Hello struct {
	Join
	// From is the Position that the node holds, 0 for none: then, or when it
	// is forgotten, or of another Cluster, all is sent.
	From uint64 `json:"from,omitempty"`
	// Cluster is whose From is; a recovery of keepers that lost their quorum
	// makes another one, in which positions are counted anew.
	Cluster string `json:"cluster,omitempty"`
	// Tokens is the TokensHash of those that the node holds; "" if it has no use
	// for any, and is sent none.
	Tokens string `json:"tokens,omitempty"`
	// Peer is how others reach the node; nil if it wants nothing to do with them.
	Peer *Peer `json:"peer,omitempty"`
	// Secret, Stores and Record are those of the last Peers that the node has received.
	Secret string            `json:"secret,omitempty"`
	Stores map[string]string `json:"stores,omitempty"`
	Record *Stores           `json:"store_record,omitempty"`
}

// Beat is a sign of life. Figures are what guards may ask for, by name as in
// a guard expression; they are not replicated.
type Beat struct {
	Health  string             `json:"health,omitempty"` // serving, draining, …
	Load    map[string]float64 `json:"load,omitempty"`
	Figures map[string]float64 `json:"figures,omitempty"`
	// Used are the tokens that let somebody in last, by name, at most UsedMax.
	Used map[string]TokenUse `json:"used,omitempty"`
	// Harms are what rollouts compare.
	Harms []Harm `json:"harms,omitempty"`
	// Problems are those that pushctl status shows for the node.
	Problems []Problem `json:"problems,omitempty"`
}

// Problem is a problem of a node, as far as rollouts need to know it.
type Problem struct {
	Code    string  `json:"code"`
	Message string  `json:"message,omitempty"`
	Seconds float64 `json:"seconds,omitempty"` // for which the node has had it
}

// Harm is the share of a node's users or requests that fare badly in one way.
type Harm struct {
	Kind string `json:"kind"`          // HarmUnserved, HarmSilent, or the name of some requests, such as "messages"
	App  string `json:"app,omitempty"` // "" stands for all applications
	chance.Share
	Usual float64 `json:"usual,omitempty"` // the ratio over about the last minute
	Text  string  `json:"text,omitempty"`  // what happens to most of them, such as "lose messages"
	// Incident says that the node is part of an open incident, so the share and Usual are not its normal state.
	Incident bool `json:"incident,omitempty"`

	// Sketches of Part and Of, by which a user on several nodes counts once. Only HarmUnserved of all applications has them.
	Victims []uint32 `json:"victims,omitempty"`
	Users   []uint32 `json:"users,omitempty"`

	HandledSeconds float64 `json:"handled_seconds,omitempty"` // from publish to handled over 10 s, in the same Harm; 0 if it is not known
}

// HarmLogins counts the logins that a connection limit refuses. They are evidence even if their users cannot be told
// apart, as behind one address.
const HarmLogins = "logins"

// The kinds of Harm that count users.
const (
	HarmUnserved = "unserved"
	HarmSilent   = "silent"
	// HarmReported is a node's equal part of the users who report that they cannot connect. Nobody knows which node
	// they were trying to reach.
	HarmReported = "reported"
)

// UsedMax bounds the tokens of one Beat.
const UsedMax = 32

// Checked answers a Check: Refused is empty when the node would take it.
type Checked struct {
	ID      uint64    `json:"id"`
	Refused []Refusal `json:"refused,omitempty"` // Node may be left out
	// Warnings describe the clients that the change would cut off from the node. They do not stop it.
	Warnings []string `json:"warnings,omitempty"`
	// Lockouts are the limits that the node's open connections exceed. They stop a change unless it is intended.
	Lockouts []Refusal `json:"lockouts,omitempty"`
}

// Broke says that a guard broke, and that the node has gone back by itself.
type Broke struct {
	Knobs    []string `json:"knobs"`
	Revision uint64   `json:"revision"`          // of the values that were given up
	Rollout  string   `json:"rollout,omitempty"` // that gave them
	Guard    string   `json:"guard"`
	Figures  string   `json:"figures"` // "drops.10s 6.1/s, allowed < 5/s"
}

// Drifts are all differences of a node.
type Drifts struct {
	List []Drift `json:"list"`
}

// KeeperFrame is what the leader says; one field beside NowMS is set.
type KeeperFrame struct {
	NowMS   Time       `json:"now_ms,omitempty"` // the keeper's clock, with Welcome, Knobs and Delta
	Welcome *Welcome   `json:"welcome,omitempty"`
	Need    string     `json:"need,omitempty"` // "definition": say hello again with it
	Knobs   *Effective `json:"knobs,omitempty"`
	Delta   *Changed   `json:"delta,omitempty"`
	Tokens  *Tokens    `json:"tokens,omitempty"` // that open the node's own API
	Peers   *Peers     `json:"peers,omitempty"`
	Check   *Check     `json:"check,omitempty"`
	Bye     *Bye       `json:"bye,omitempty"`

	Document *Document `json:"document,omitempty"` // directly before the Knobs, Delta or Check that refers to it
}

// Welcome accepts a node.
type Welcome struct {
	Member  string `json:"member"`
	Cluster string `json:"cluster"`
	BeatMS  int64  `json:"beat_ms"` // send a Beat this often
	LeaseMS int64  `json:"lease_ms"`
}

// Tokens are all that hold, without who made them.
type Tokens struct {
	List []Token `json:"list"`
	More bool    `json:"more,omitempty"` // the next frame goes on
}

// Changed is what a node must hold otherwise from now on. Knobs that are not
// named stay; nil means the node's default.
type Changed struct {
	Revision uint64           `json:"revision"`
	Position uint64           `json:"position"`
	Knobs    map[string]*Held `json:"knobs"`
}

// Check asks whether the node would take these values all together; an empty
// text is the node's default. With a Guard it also asks whether the node can
// read it and whether it holds now.
type Check struct {
	ID     uint64            `json:"id"`
	Values map[string]string `json:"values"`
	Guard  string            `json:"guard,omitempty"`
	// Limited names the knobs that are set for some nodes only, or that may be taken back automatically.
	Limited []string `json:"limited,omitempty"`
}

// Bye ends a session; the node comes back, to Leader if it is given, after up
// to WithinMS at random.
type Bye struct {
	Reason   string `json:"reason"`
	Code     Code   `json:"code,omitempty"` // of a refusal; CodeExists: another process has the node's name
	Leader   string `json:"leader,omitempty"`
	WithinMS int64  `json:"within_ms,omitempty"`
}

// Node is what is known of one pushd. Whether it is dead, and since when, is
// for the reader to say from Lease: a state has no clock.
type Node struct {
	ID      string             `json:"id"`
	Epoch   string             `json:"epoch,omitempty"` // of this start of the process
	Address string             `json:"address,omitempty"`
	Version string             `json:"version,omitempty"`
	Labels  map[string]string  `json:"labels,omitempty"`
	Schema  string             `json:"schema,omitempty"` // hash
	Health  string             `json:"health,omitempty"`
	Load    map[string]float64 `json:"load,omitempty"`
	Knobs   Ack                `json:"knobs"`
	Joined  Time               `json:"joined_ms"`
	Seen    Time               `json:"seen_ms"`
	Lease   Time               `json:"lease_ms"`       // alive until then
	Dead    bool               `json:"dead,omitempty"` // an Expire has noticed that the lease ran out
}

// DeadFor returns for how many milliseconds the lease has been over; 0 or less
// while the node is alive.
func (n *Node) DeadFor(now Time) int64 { return int64(now - n.Lease) }

// Ack is how far a node has come with the knobs.
type Ack struct {
	Offered uint64 `json:"offered,omitempty"` // revision last sent to it
	Applied uint64 `json:"applied,omitempty"` // revision it obeys
	Nacked  uint64 `json:"nacked,omitempty"`  // revision it last refused, and why
	Reason  string `json:"reason,omitempty"`
}

// Join makes a node known, or known again after a restart. Definition may be
// left out when the keepers know the hash.
type Join struct {
	ID         string            `json:"id"`
	Epoch      string            `json:"epoch,omitempty"`
	Address    string            `json:"address,omitempty"`
	Version    string            `json:"version,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
	Schema     string            `json:"schema,omitempty"`
	Definition Schema            `json:"definition,omitempty"`
	LeaseMS    int64             `json:"lease_ms"`
	Knobs      Ack               `json:"knobs"` // what it runs from its last known good
}

// Report renews leases. A leader gathers the signs of life of many nodes into
// one command.
type Report struct {
	Nodes []NodeReport `json:"nodes"`
}

// NodeReport is one node's sign of life. Absent fields leave what is known.
type NodeReport struct {
	ID      string             `json:"id"`
	Epoch   string             `json:"epoch,omitempty"`
	LeaseMS int64              `json:"lease_ms"`
	Health  string             `json:"health,omitempty"`
	Load    map[string]float64 `json:"load,omitempty"`
	Knobs   *Ack               `json:"knobs,omitempty"`
}

// Leave forgets a node; the values set for it stay.
type Leave struct {
	ID string `json:"id"`
	// Stopped takes a node that has already left off the list of stopped nodes.
	Stopped bool `json:"stopped,omitempty"`
}
