//go:build !race

package native

const raceBuild = false
