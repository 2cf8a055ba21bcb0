package store

// Reminder says when to check whether a stored message was acknowledged. It holds no user data.
type Reminder struct {
	Seq      uint64 `json:"seq"` // of the message
	Due      int64  `json:"due"` // ms since 1970
	Revision uint64 `json:"-"`   // of the reminder's own record
}

// ReminderLease is the key of the record that names the node which handles the reminders.
const ReminderLease = "reminders"
