/* SPDX-License-Identifier: GPL-2.0 OR Apache-2.0 */
/* Stacks by number. A map of the kernel has one place for all of a hash, and refuses
 * the second one for good: that goes to a spare map, and has SPARE in its number. */
#define SPARE (1 << 20)
#define EEXIST 17

struct {
	__uint(type, BPF_MAP_TYPE_STACK_TRACE);
	__uint(max_entries, 16384);
	__uint(key_size, sizeof(u32));
	__uint(value_size, STACK_DEPTH * sizeof(u64));
} stacks SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_STACK_TRACE);
	__uint(max_entries, 2048);
	__uint(key_size, sizeof(u32));
	__uint(value_size, STACK_DEPTH * sizeof(u64));
} spare SEC(".maps");

/* Negative if the stack is not kept. */
static __always_inline s32 stack_id(void *ctx, u64 flags)
{
	s32 id = bpf_get_stackid(ctx, &stacks, flags);
	return id == -EEXIST ? bpf_get_stackid(ctx, &spare, flags) | SPARE : id;
}
