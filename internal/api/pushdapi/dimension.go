package pushdapi

import (
	"regexp"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// windowSuffix matches the end of a name such as drops.10s.
const windowSuffix = `\.(1|10|100)s$`

// figureDimensions is searched in order. A test of the node compares it with the units of all metrics.
var figureDimensions = []struct {
	names     *regexp.Regexp
	dimension quantity.Dimension
}{
	{regexp.MustCompile(`^(cpu|gc|standstill|untimely|lost|\w+\.failing)` + windowSuffix + `|^(gc|unserved)$`), quantity.Percent},
	{regexp.MustCompile(`[._]p\d+(` + windowSuffix + `|$)|(oldest|^handled)(` + windowSuffix + `|$)|^(standstill\.max|store\.fsync|go\.\w+_max)$`), quantity.Time},
	{regexp.MustCompile(`^bytes_out` + windowSuffix), quantity.ByteRate},
	{regexp.MustCompile(`^(queued|logins\.waiting)` + windowSuffix), quantity.Count},
	{regexp.MustCompile(windowSuffix), quantity.Rate},
	{regexp.MustCompile(`bytes(_max)?$|\.(memory|rss|disk_free)$|^mem\.|^go\.(heap|stacks)`), quantity.Size},
}

// FigureDimension returns the dimension of a metric in Stats.ByName. Nodes do not report it, so it follows from the name.
func FigureDimension(name string) quantity.Dimension {
	for _, d := range figureDimensions {
		if d.names.MatchString(name) {
			return d.dimension
		}
	}
	return quantity.Count
}
