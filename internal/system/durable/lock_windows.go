package durable

import "io/fs"

// lock does nothing, because Windows cannot rename a file that is open.
func lock(string, fs.FileMode) (unlock func()) { return func() {} }
