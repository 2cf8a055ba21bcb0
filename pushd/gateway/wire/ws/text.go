package ws

// AppendTextHeader appends the header of an unfragmented text message of n bytes.
func AppendTextHeader(dst []byte, n int) []byte { return appendHeader(dst, opText, n) }
