package upgrade

// Fields of a KindReady record.
const (
	fieldReadyFormat = 1
)

// Fields of a KindKnob record.
const (
	fieldKnobName  = 1
	fieldKnobValue = 2
	fieldKnobWhy   = 3
)

// Fields of a KindCaller record.
const (
	fieldCallerSocket = 1
	fieldCallerInput  = 2
)
