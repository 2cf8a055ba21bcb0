package pushdapi

// The stages at which a client can fail, in the order of its life.
const (
	StageToken     = "token"
	StageConnect   = "connect"
	StageSubscribe = "subscribe"
	StageHandler   = "handler"
)

// StageOpen is the stage of a report which says that the client has connected. It is the only one without a failure.
const StageOpen = "open"

// StageLogin stands for the refused tokens in the series of RequestUnverified.
const StageLogin = "login"

// The parts of the series of RequestSample.
const (
	SampleOffered = "offered" // all such logins
	SampleAsked   = "asked"   // those that the node has asked for a report
	SampleArrived = "arrived" // the reports that a back end has forwarded
)

// The reasons of ReportedMisdirected.
const (
	WrongFleet = "wrong_fleet" // the client is connected to another fleet than its back end
	WrongUser  = "wrong_user"  // the client is logged in as another user than its back end's session
)

// ReportStages returns the values of Report.Stage for failures.
func ReportStages() []string { return []string{StageToken, StageConnect, StageSubscribe, StageHandler} }

// ReportReasons returns the values of Report.Reason.
func ReportReasons() []string { return []string{"timeout", "network", "proxy", "csp", "error"} }

// The kinds of series that count the reports for which a token or a back end vouches. Each is also a problem code.
const (
	ReportedToken     = reported + StageToken
	ReportedConnect   = reported + StageConnect
	ReportedSubscribe = reported + StageSubscribe
	ReportedHandler   = reported + StageHandler

	ReportedMisdirected = reported + "misdirected" // samples that name another fleet or user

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

	Sample string `json:"-"` // from the hello, with StageOpen
}
