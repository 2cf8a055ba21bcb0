package quantity

import "strings"

// Dimension is what a value measures.
type Dimension uint8

// The dimensions. Values are in bytes, seconds and percentage points.
const (
	Count Dimension = iota
	Size
	Time
	Percent
	Factor // of a speed or a load: 2x
	// Any is the dimension of a metric that another program defines.
	Any

	perSecond Dimension = 8
	Rate                = Count | perSecond
	ByteRate            = Size | perSecond
)

// String returns the name of the dimension with its article, such as "a size".
func (d Dimension) String() string {
	name, _ := d.describe()
	return name
}

func (d Dimension) describe() (name, examples string) {
	switch d {
	case Count:
		return "a number", "500 or 10k"
	case Size:
		return "a size", "64KiB or 500MB"
	case Time:
		return "a duration", "250ms, 30s, 1m30s or 2d"
	case Percent:
		return "a percentage", "5%"
	case Factor:
		return "a factor", "2x"
	case Rate:
		return "a rate", "5/s or 10k/s"
	case ByteRate:
		return "a data rate", "5MB/s"
	}
	return "a quantity", "5/s, 2s, 1m30s, 5%, 64KiB or 10k"
}

// unit is worth times/over of the base unit of its dimension.
type unit struct {
	name        string // the spelling that every release reads
	dimension   Dimension
	times, over int64
}

// findUnit looks up a unit without "/s". The letter m is a minute and M is a million. Only sizes are read in any case.
func findUnit(word string) (unit, bool) {
	switch word {
	case "":
		return unit{"", Count, 1, 1}, true
	case "k", "K":
		return unit{word, Count, 1e3, 1}, true
	case "M":
		return unit{word, Count, 1e6, 1}, true
	case "G", "g":
		return unit{"G", Count, 1e9, 1}, true
	case "%", "percent":
		return unit{word, Percent, 1, 1}, true
	case "x", "×":
		return unit{"x", Factor, 1, 1}, true
	case "ns":
		return unit{word, Time, 1, 1e9}, true
	case "us", "µs", "μs":
		return unit{word, Time, 1, 1e6}, true
	case "ms":
		return unit{word, Time, 1, 1e3}, true
	case "s", "sec", "secs", "second", "seconds":
		return unit{"s", Time, 1, 1}, true
	case "m", "min", "mins", "minute", "minutes":
		return unit{"m", Time, 60, 1}, true
	case "h", "hr", "hour", "hours":
		return unit{"h", Time, 3600, 1}, true
	case "d", "day", "days":
		return unit{"d", Time, 86400, 1}, true
	}
	switch strings.ToLower(word) {
	case "b", "byte", "bytes":
		return unit{"B", Size, 1, 1}, true
	case "kb":
		return unit{"KB", Size, 1e3, 1}, true
	case "mb":
		return unit{"MB", Size, 1e6, 1}, true
	case "gb":
		return unit{"GB", Size, 1e9, 1}, true
	case "tb":
		return unit{"TB", Size, 1e12, 1}, true
	case "ki", "kib":
		return unit{"KiB", Size, 1 << 10, 1}, true
	case "mi", "mib":
		return unit{"MiB", Size, 1 << 20, 1}, true
	case "gi", "gib":
		return unit{"GiB", Size, 1 << 30, 1}, true
	case "ti", "tib":
		return unit{"TiB", Size, 1 << 40, 1}, true
	}
	return unit{}, false
}

// isMultiplier reports whether the unit is k, M or G.
func (u unit) isMultiplier() bool { return u.dimension == Count && u.times > 1 }
