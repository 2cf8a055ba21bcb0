package pushdapi

// App is what one application does on a node; totals are since the start of the process.
type App struct {
	Name        string            `json:"name"`
	Connections int64             `json:"connections"`
	Published   uint64            `json:"published"`
	Delivered   uint64            `json:"delivered"`
	Out         Windows           `json:"out"`     // delivered per second
	Dropped     uint64            `json:"dropped"` // from the queues of its connections
	Up          uint64            `json:"up"`
	RefusedBy   map[string]uint64 `json:"refused_by"`         // by the last part of the knob's name
	Events      *Events           `json:"events,omitempty"`   // nil without a back end of its own
	Webhooks    *Events           `json:"webhooks,omitempty"` // in the format of a foreign protocol; nil without them

	Service *Service `json:"service,omitempty"`
}
