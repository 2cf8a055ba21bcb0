package maintain

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// withoutRevoked returns a record of a backup without what back ends have taken back since, or nil if nothing is left.
func (s *Service) withoutRevoked(h *storebackup.Header, r *storebackup.Record) *storebackup.Record {
	revocations, user := s.Revocations, store.UserOf(r.Name)
	switch {
	case !revocations.Any():
		return r
	case r.Kind.IsMessage():
		if revocations.Hides(&store.Message{Group: r.Kind == storebackup.GroupMessage, To: []byte(r.Name), Time: r.Time / 1e6, Data: r.Data}) {
			return nil
		}
		return r
	case r.Kind == storebackup.Job:
		edited := *r
		if data := jobs.Without(r.Name, r.Data, func(user string) bool { return revocations.ErasedSince(user, h.Created) }); data != nil {
			edited.Data = data
		}
		return &edited
	case revocations.ErasedSince(user, h.Created):
		return nil
	case r.Kind == storebackup.Follows:
		var follows streams.FollowsRecord
		_ = json.Unmarshal(r.Data, &follows) // a record of another form has no groups
		for _, group := range slices.Clone(follows.Groups) {
			if revocations.UnfollowedSince(user, group, h.Created) || revocations.RemovedSince(user, group, h.Created) {
				follows.Remove(group)
			}
		}
		return withData(*r, follows)
	case store.IsAdmissionsOf(r.Name):
		admitted := admissions.Parse(r.Data)
		maps.DeleteFunc(admitted.Groups, func(group string, _ admissions.Entry) bool { return revocations.RemovedSince(user, group, h.Created) })
		return withData(*r, admitted)
	}
	return r
}

func withData(r storebackup.Record, data any) *storebackup.Record {
	r.Data, _ = json.Marshal(data) // only strings and numbers
	return &r
}

// noteEdit has the earlier versions of a restored edit deleted, also in a fleet that did not make the edit.
func (s *Service) noteEdit(m *store.Message) { s.Revocations.Adopt(revocation.DeletionOfEarlier(m)) }
