package cohort

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Annotate adds the cohort and its comparison to an incident.
func (o *Outage) Annotate(i *pushdapi.Incident) {
	i.Compared = fmt.Sprintf("up to %s of the users%s were silent or unserved; usually %s", units.Percent(100*o.Worst), whose(o.shown()), units.Percent(100*o.Usual))
	if o.Kind != Fleet {
		i.Cohort = o.String()
		i.Compared += ", and elsewhere " + units.Percent(100*o.Elsewhere)
	}
}

func (o *Outage) shown() ID { return ID{o.Kind, cmp.Or(o.Label, o.Name)} }

func (o *Outage) String() string { return o.shown().String() }

func nameBlocks(networks []netip.Prefix) string {
	const namedMax = 3
	var names []string
	for i, network := range networks {
		if i == namedMax {
			return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(networks)-i)
		}
		names = append(names, network.String())
	}
	return strings.Join(names, ", ")
}

// whose continues the word "users".
func whose(id ID) string {
	if addr, ok := id.proxy(); ok {
		return " behind " + addr.String()
	}
	return map[string]string{Node: " on ", App: " of ", Network: " in ", Client: " of the client ", Transport: " of the transport "}[id.Kind] + id.Name
}

// Describe fills in the incident of an outage. The caller gives the evidence for unserved users.
func (o *Outage) Describe(i *pushdapi.Incident) {
	o.Annotate(i)
	i.Users = int64(math.Round(o.Hurt))
	i.Share = min(1, o.Hurt/o.Of)
	i.Symptom = o.Kind == Fleet || o.Kind == Node
	i.Next = advice[o.Kind].next
	i.Message = "about " + units.Plural(i.Users, "user") + whose(o.shown())
	if o.Silent {
		i.Message += " have stopped answering"
		i.Evidence = advice[o.Kind].cause
		if _, ok := o.proxy(); ok {
			i.Evidence = "the proxy at that address, because the clients behind other addresses answer"
		}
	} else {
		i.Message += " are not served"
	}
	if o.Calm > 0 {
		i.Message = "most users" + whose(o.shown()) + " are back; the incident ends if they stay served for 30 s"
	}
	if o.Kind == Node {
		i.Nodes = []string{o.Name}
	}
}

// advice has the likely cause of a cohort's silence, and the command to run next.
var advice = map[string]struct{ cause, next string }{
	Fleet:     {"the path between the clients and all nodes: check the load balancer, the firewall and the latest release of the clients", "pushctl check URL"},
	Node:      {"the network or the firewall of that node, because the clients of the other nodes answer", "pushctl check"},
	App:       {"the latest release of that application's clients, because other clients answer", "pushctl top --by silent --group-by client"},
	Network:   {"the path to that network, because the clients in other networks answer", "pushctl top --by silent --group-by subnet"},
	Client:    {"that client does not read, because other clients answer", "pushctl top --by silent --group-by client"},
	Transport: {"a proxy that holds back that transport, or the clients that use it", "pushctl check URL"},
}
