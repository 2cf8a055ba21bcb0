package app

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Settings returns the values of the item "settings" for a scope, and the revision of the item's last change. A scope
// without a version has the fleet's values.
func (f *Fleet) Settings(ctx context.Context, scope keeperapi.Scope) (configitem.Values, uint64, error) {
	items, err := f.Config(ctx, f.Read)
	if err != nil {
		return nil, 0, err
	}
	i := slices.IndexFunc(items, func(k keeperapi.KnobInfo) bool { return k.Name == keeperapi.ConfigPrefix+configitem.Settings })
	if i < 0 { // no node has declared the item yet
		return configitem.Values{}, 0, nil
	}
	v := cmp.Or(table.At(&items[i], scope), table.At(&items[i], keeperapi.Fleet))
	if v == nil || !keeperapi.IsDocument(items[i].Name, v.Value.Value) {
		return configitem.Values{}, items[i].Last, nil
	}
	info, err := f.Document(ctx, v.Value.Value, "", f.Read)
	if err != nil {
		return nil, 0, err
	}
	values, err := configitem.ParseValues([]byte(strings.Join(info.Lines, "\n")))
	return values, items[i].Last, err
}

// PrintWarnings shows the warnings about a change of items.
func (f *Fleet) PrintWarnings(warnings []keeperapi.Warning) {
	for _, w := range warnings {
		fmt.Fprintln(f.Err, table.Safe("warning: on "+SomeNames(w.Nodes)+", "+w.Text))
	}
}
