package broker_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

func TestRetryOfACopiedMessage(t *testing.T) {
	r := withGroupBob(t)
	r.Router.Logs.Copied(recent.Name{Text: "bob"}, parse(t, toGroupBob).AppendTail(nil, nil), reactor.MS(r.Clock()))
	expectDuplicate(t, r, toGroupBob, true)
	expectDuplicate(t, r, toUserBob, false)
}
