package api

import (
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// export reveals the CA's key, so it serves only callers who could also read this keeper's disk.
func (s *Server) export(w http.ResponseWriter, r *http.Request, who identity) error {
	if e, _ := r.Context().Value(entryKey{}).(entry); e.via != ViaSocket {
		return refuse(keeperapi.CodeRole, "the CA's key is not sent over the network: run pushctl backup as root on a host with a keeper")
	}
	t := s.cfg.State.Trust()
	if t.Settings == nil {
		return state.ErrNoCA()
	}
	b, err := s.cfg.State.Backup()
	if err != nil {
		return err
	}
	b.Cluster, b.At = s.cfg.Member.Status().Cluster, s.cfg.Now()
	s.cfg.Log.Info("exported the fleet for a backup", "who", who.Who)
	return writeJSON(w, keeperapi.FleetExport{Backup: b, Settings: *t.Settings, CA: t.CA.Current, Tokens: s.cfg.State.Tokens(),
		Gateways: t.UsesGateways(b.At) || len(s.cfg.State.GatewayTokens(b.At)) > 0,
		Hosts:    t.HostsForBackup(), Documents: s.cfg.State.Documents(), NodeSettings: string(s.cfg.State.Item(configitem.Settings))})
}
