package pusher

import (
	"reflect"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// The fleet's file refuses a field that the item does not declare.
func TestItemDeclaresEveryField(t *testing.T) {
	var fields []string
	for f := range reflect.TypeFor[App]().Fields() {
		if name := f.Tag.Get("toml"); name != "" && name != "-" {
			fields = append(fields, name)
		}
	}
	item, _ := configitem.Find(configitem.Pusher)
	if !slices.Equal(slices.Sorted(slices.Values(fields)), slices.Sorted(slices.Values(item.Fields()))) {
		t.Errorf("an application has %v, but the item declares %v", fields, item.Fields())
	}
}
