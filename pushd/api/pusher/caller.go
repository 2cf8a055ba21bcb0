package pusher

import "github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"

// TokenName returns the name under which the requests of an application are counted.
func TokenName(app string) string { return callerName(&pusher.App{Name: app}) }
