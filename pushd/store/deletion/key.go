package deletion

import "github.com/pushfleet/pushfleet/pushd/store"

// Key is a hash of something by which messages are deleted. Keys are stored, so the functions must not change.
// Their arguments are results of store.Hash.
type Key uint64

func keyOf(kind, name, id uint64) Key {
	const odd = 0x9e3779b97f4a7c15
	return Key((name+kind*odd)*odd + id)
}

// NameKey stands for all messages to a user or group.
func NameKey(group bool, name uint64) Key { return IDKey(group, name, 0) }

// IDKey stands for the messages with an ID to a user or group.
func IDKey(group bool, name, id uint64) Key {
	if group {
		return keyOf(2, name, id)
	}
	return keyOf(1, name, id)
}

// SenderKey stands for the messages to groups, or to users, that have a value in the field from.
func SenderKey(group bool, from uint64) Key {
	if group {
		return keyOf(3, from, 0)
	}
	return keyOf(5, from, 0)
}

// UserPrefixKey stands for all records of the users with a prefix.
func UserPrefixKey(prefix uint64) Key { return keyOf(6, prefix, 0) }

// SenderPrefixKey stands for the messages whose field from has a prefix.
func SenderPrefixKey(prefix uint64) Key { return keyOf(7, prefix, 0) }

// PrefixKey stands for the messages to all names with a prefix.
func PrefixKey(prefix uint64) Key { return keyOf(4, prefix, 0) }

// AppendKeys appends the keys of a message, including those of the prefixes with some lengths.
func AppendKeys(keys []Key, m *store.Message, prefixes []int) []Key {
	name, f := store.Hash(m.To), FieldsOf(m.Data)
	if m.Group {
		keys = append(keys, NameKey(true, name))
	} else {
		keys = AppendUserKeys(keys, m.To, prefixes)
	}
	if len(f.ID) > 0 && f.Data != nil { // a deleted frame stays, and must not shield a later message with its ID
		keys = append(keys, IDKey(m.Group, name, store.Hash(f.ID)))
	}
	if len(f.From) > 0 {
		keys = append(keys, SenderKey(m.Group, store.Hash(f.From)))
	}
	keys = appendPrefixKeys(keys, SenderPrefixKey, f.From, prefixes)
	return appendPrefixKeys(keys, PrefixKey, m.To, prefixes)
}

// AppendUserKeys appends the keys by which an erasure deletes the records of a user.
func AppendUserKeys(keys []Key, user []byte, prefixes []int) []Key {
	return appendPrefixKeys(append(keys, NameKey(false, store.Hash(user))), UserPrefixKey, user, prefixes)
}

func appendPrefixKeys(keys []Key, key func(prefix uint64) Key, name []byte, lengths []int) []Key {
	for _, n := range lengths {
		if n <= len(name) {
			keys = append(keys, key(store.Hash(name[:n])))
		}
	}
	return keys
}
