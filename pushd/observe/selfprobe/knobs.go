package selfprobe

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// NewInterval declares the knob for CheckerConfig.Interval.
func NewInterval(r *knob.Registry) *knob.Duration {
	return r.Duration(knob.Spec{Name: "check.interval", Risk: knob.Low,
		Help: `Time between the checks in which a node fetches a test message through the client listeners of the next node, or through its own. The command "pushctl status" shows the results. A value of 0 turns off the checks by and of this node.`},
		5*time.Second, 0, time.Minute)
}

// URLsKnob is the name of the knob of NewURLs.
const URLsKnob = "check.urls"

// NewURLs declares the knob for the public URLs among Domains.Names.
func NewURLs(r *knob.Registry) *knob.List[string] {
	return knob.NewWordList(r, knob.Spec{Name: URLsKnob, Risk: knob.Low,
		Help: "The URLs at which your users connect, such as that of a load balancer, a CDN or /v1/dispatch. At every check, one node of the fleet logs in at each of these URLs and at the fleet's domains."},
		"URL", readURL)
}

func readURL(text string) (string, error) {
	address, err := pushdapi.PublicURL(pushdapi.TestURL(text))
	if err != nil {
		return "", err
	}
	if _, err := strconv.ParseUint(cmp.Or(address.Port(), "443"), 10, 16); err != nil {
		return "", errors.New("has a port above 65535")
	}
	if strings.ContainsAny(text, "@?") {
		return "", errors.New("has a password or a query: remove it, because the test login has its own token")
	}
	if strings.HasSuffix(strings.TrimRight(text, "/"), wire.PathDispatch) {
		address = withPath(address, wire.PathDispatch)
	}
	return address.String(), nil
}
