// Package publish pairs a broker with its server API for package node.
package publish

import (
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/api"
)

// Publisher is a broker and its API.
type Publisher struct {
	*broker.Broker
	*api.Server
}
