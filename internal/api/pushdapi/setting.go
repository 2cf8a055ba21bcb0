package pushdapi

import "context"

// The sources of a setting, from the weakest to the strongest.
const (
	SourceDefault  = "default"
	SourceFile     = "file"     // the configuration file
	SourceSettings = "settings" // the item of that name
	SourceVariable = "variable"
	SourceFlag     = "flag"
	SourceItem     = "item" // another configuration item, which replaces a file or URL
	SourceKnob     = "knob" // a value that was set while the node ran
)

// SettingValue is the value that one source gives to a setting, without secrets.
type SettingValue struct {
	Value  string `json:"value"`
	Source string `json:"source"`
	// Where is the file and line, the name of the variable, flag or item, or a knob's scope and revision.
	Where string `json:"where,omitempty"`
}

// Setting is a start setting or a knob, with its value in effect.
type Setting struct {
	Name string `json:"name"`
	SettingValue
	Overrides []SettingValue `json:"overrides"` // the strongest first
}

// Settings returns all settings of the node, sorted by name.
func (c *Client) Settings(ctx context.Context) ([]Setting, error) {
	return list[Setting](ctx, c, "/v1/settings", nil)
}
