package pushdapi

// The stages at which a client can fail, in the order of its life.
const (
	StageToken     = "token"
	StageConnect   = "connect"
	StageSubscribe = "subscribe"
	StageHandler   = "handler"
)

// ReportStages returns the values of Report.Stage.
func ReportStages() []string { return []string{StageToken, StageConnect, StageSubscribe, StageHandler} }

// ReportReasons returns the values of Report.Reason.
func ReportReasons() []string { return []string{"timeout", "network", "proxy", "csp", "error"} }

// The kinds of series that count the reports for which a token or a back end vouches. Each is also a problem code.
const (
	ReportedToken     = reported + StageToken
	ReportedConnect   = reported + StageConnect
	ReportedSubscribe = reported + StageSubscribe
	ReportedHandler   = reported + StageHandler

	reported = "client_"
)

// ReportedKind returns the kind of series for a stage.
func ReportedKind(stage string) string { return reported + stage }

// Report is a failure that a client has reported.
type Report struct {
	Stage    string `json:"stage"`
	Reason   string `json:"reason"`
	WaitedMS int64  `json:"waited_ms"`
	Client   string `json:"client,omitempty"` // as in Labels

	AgoSeconds float64 `json:"ago_seconds"` // since a node has received it

	ID string `json:"-"` // which the client has chosen at random
}
