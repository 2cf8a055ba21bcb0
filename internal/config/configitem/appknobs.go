package configitem

import (
	"regexp"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

var appNameForm = regexp.MustCompile(`^[a-z][a-z0-9_]{0,31}$`)

// IsAppName reports whether an application can have a name.
func IsAppName(name string) bool { return appNameForm.MatchString(name) }

// AppKnobs are the limits of one application on a node.
type AppKnobs struct{ Conns, QueueBytes, PublishRate, UpRate *knob.Int }

// NewAppKnobs declares the knobs of an application with a valid name.
func NewAppKnobs(r *knob.Registry, name string) AppKnobs {
	spec := func(last, unit, help string) knob.Spec {
		return knob.Spec{Name: "app." + name + "." + last, Unit: unit, Risk: knob.Medium, Help: help + " A value of 0 means no separate limit."}
	}
	return AppKnobs{
		Conns:       r.Int(spec("conns_max", "connections", `Maximum number of connections of the application on one node. Further connections are refused with HTTP status 429 and the reason "app_full".`), 0, 0, 1<<24),
		QueueBytes:  r.Bytes(spec("queue_bytes_max", "", `Maximum number of bytes queued for one of the application's connections. This limit applies only if it is lower than "queue.bytes_max".`), 0, 0, 1<<30),
		PublishRate: r.Int(spec("publish_rate_max", "messages/s", `Maximum number of messages per second that a node accepts for the application's users and groups. A burst of the same size is allowed. Further messages are refused with HTTP status 429 and the code "app_rate".`), 0, 0, 100_000_000),
		UpRate:      r.Int(spec("up_rate_max", "messages/s", `Maximum number of messages per second that all of the application's clients together may send to one node. Further messages are refused with the error "busy".`), 0, 0, 100_000_000),
	}
}

// AppKnob returns the declaration that a knob has once its application exists, or nil if it is no application's knob.
func AppKnob(name string) *keeperapi.Decl {
	parts := strings.Split(name, ".")
	if len(parts) != 3 || parts[0] != "app" || !IsAppName(parts[1]) {
		return nil
	}
	r := knob.NewRegistry()
	NewAppKnobs(r, parts[1])
	s, err := r.Get(name)
	if err != nil {
		return nil
	}
	return new(keeperapi.DeclOf(s))
}
