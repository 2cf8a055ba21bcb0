//go:build !race

package output_test

const raceBuild = false
