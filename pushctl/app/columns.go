package app

import (
	"cmp"
	_ "embed"
	"reflect"
	"slices"
	"strings"
)

//go:embed columns.txt
var columnOrders string

// listedColumns returns the columns that columns.txt has for the type of a row, or nil.
func listedColumns(row any) []string {
	name := strings.TrimPrefix(reflect.TypeOf(row).String(), "*")
	for block := range strings.SplitSeq(columnOrders, "\n\n") {
		if columns, ok := strings.CutPrefix(block, name+"\n"); ok {
			return strings.Fields(columns)
		}
	}
	return nil
}

// arrangeColumns puts the listed columns first, so that a new or removed field never moves a column that a script may read.
func arrangeColumns(columns, listed []string) []string {
	listed = slices.Clone(listed)
	for i, column := range listed {
		listed[i] = strings.Trim(column, "()")
		if listed[i] != column {
			columns = append(columns, listed[i])
		}
	}
	positions := map[string]int{}
	for _, column := range columns {
		positions[column] = positionOf(column, listed)
	}
	slices.SortStableFunc(columns, func(a, b string) int { return cmp.Compare(positions[a], positions[b]) })
	return columns
}

// positionOf returns the index of a column or of the map that it comes from, and len(listed) if there is neither.
func positionOf(column string, listed []string) int {
	for {
		if i := slices.Index(listed, column); i >= 0 {
			return i
		}
		dot := strings.LastIndexByte(column, '.')
		if dot < 0 {
			return len(listed)
		}
		column = column[:dot]
	}
}
