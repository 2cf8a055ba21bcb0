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

// SenderKey stands for the messages to groups that have a value in the field from.
func SenderKey(from uint64) Key { return keyOf(3, from, 0) }

// PrefixKey stands for the messages to all names with a prefix.
func PrefixKey(prefix uint64) Key { return keyOf(4, prefix, 0) }

// AppendKeys appends the keys of a message, including those of the prefixes with some lengths.
func AppendKeys(keys []Key, m *store.Message, prefixes []int) []Key {
	name, f := store.Hash(m.To), FieldsOf(m.Data)
	keys = append(keys, NameKey(m.Group, name))
	if len(f.ID) > 0 {
		keys = append(keys, IDKey(m.Group, name, store.Hash(f.ID)))
	}
	if m.Group && len(f.From) > 0 {
		keys = append(keys, SenderKey(store.Hash(f.From)))
	}
	for _, n := range prefixes {
		if n <= len(m.To) {
			keys = append(keys, PrefixKey(store.Hash(m.To[:n])))
		}
	}
	return keys
}
