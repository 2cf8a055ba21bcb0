package admin

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

// probe passes a request to the host's probe service, and streams the results back.
// The service limits the number of concurrent probes.
func (a *API) probe(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	var request pushdapi.ProbeRequest
	if err := body(r, &request); err != nil {
		return err
	}
	if err := request.Validate(); err != nil {
		return badBody("%s", err)
	}
	connected, release := httpconn.WhileConnected(r.Context())
	defer release()
	r = r.WithContext(connected)
	ctx, cancel := context.WithTimeout(connected, request.Duration+pushdapi.ProbeGrace)
	defer cancel()
	service, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: a.c.ProbeSocket})
	if err != nil {
		return refuse(http.StatusNotFound, "not_found", "%s has no probe service (%s); on its host, run systemctl enable --now pushctl-probe.socket", a.nodeName(), err)
	}
	context.AfterFunc(ctx, func() { service.Close() }) // also stops the probe
	a.c.Timeline.Add(timeline.Event{Kind: timeline.KindProbe, Text: "requested " + request.String(), By: access.Actor(ctx)})

	out := newStream(w, r, "application/x-ndjson", a.c.Limits.Timeout.Get)
	out.live = true
	err = json.NewEncoder(service).Encode(request)
	if err == nil {
		stop := context.AfterFunc(a.leaving, func() { service.CloseWrite() })
		defer stop()
		_, err = io.Copy(out, service)
	}
	if !out.started {
		return busy("the probe service of %s did not respond; retry when other probes have ended, or see journalctl -u 'pushctl-probe*' on its host", a.nodeName())
	}
	return a.endStream(out, r, err)
}

// EndProbes makes all probes report now, so that they do not delay the exit of this process.
func (a *API) EndProbes() { a.leave() }
