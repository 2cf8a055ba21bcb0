package partition

// A pinned name has a partition of its region instead of one of the Count common partitions. The hash of such
// a name begins with a marker and the region's number, so every node finds its partition without knowing the pins.

// Limits of regions. They are part of the protocol between nodes.
const (
	RegionsMax = 16
	PerRegion  = 1021 // partitions
)

// Last is the highest ID.
const Last = Everyone + RegionsMax*PerRegion

// Region numbers the regions from 0.
type Region uint8

const (
	regionShift      = 43
	pinnedHash  Name = 1<<regionShift - 1
	pinnedMark  Name = 0xffff << (regionShift + 4) // the 16 bits below groupBit
)

func (n Name) isPinned() bool { return n&pinnedMark == pinnedMark }

// In returns the name as it is called once it is pinned to a region.
func (n Name) In(r Region) Name { return n&(groupBit|pinnedHash) | pinnedMark | Name(r)<<regionShift }

// First returns the first of the region's partitions.
func (r Region) First() ID { return Everyone + 1 + ID(r)*PerRegion }

// Region returns the region of a partition; false for a common partition.
func (p ID) Region() (Region, bool) { return Region((p - Everyone - 1) / PerRegion), p > Everyone }

// Pin keeps the names with a prefix in a region.
type Pin struct {
	Prefix string
	Region Region
	// Announced is set while the gateways subscribe to the pinned names, but no message uses them yet.
	Announced bool
}

// Pins is a set of pins whose prefixes do not overlap.
type Pins []Pin

// NameOf returns the hash under which messages to a user or group are routed.
func (pins Pins) NameOf(group bool, name []byte) Name {
	if p := pins.find(name); p != nil && !p.Announced {
		return NameOf(group, name).In(p.Region)
	}
	return NameOf(group, name)
}

// Pinned returns the hash of a name in its region, even if the pin is only announced; 0 without a pin.
func (pins Pins) Pinned(group bool, name []byte) Name {
	if p := pins.find(name); p != nil {
		return NameOf(group, name).In(p.Region)
	}
	return 0
}

func (pins Pins) find(name []byte) *Pin {
	for i := range pins {
		if p := &pins[i]; len(name) >= len(p.Prefix) && string(name[:len(p.Prefix)]) == p.Prefix {
			return p
		}
	}
	return nil
}
