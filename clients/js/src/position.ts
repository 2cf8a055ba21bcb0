// A connection's position has the form EPOCH-N-USER-GROUPS-CAME, without zeros at the end. N counts the ordinary
// messages to the user. The other parts are positions in the store.
import type { Frame } from "./lines.js";

/** Reports whether a position also tracks stored messages, which the form EPOCH-N does not. */
export const coversStore = (pos: string): boolean => /-\d*\D/.test(pos);

/** Completes the tickets in a position from an earlier one. A node sends the long form of a ticket only once. */
export const withTickets = (pos: string, earlier: string): string =>
  pos.replace(/_[^_-]+/g, short => earlier.match(/_[^_-]+/g)?.find(long => long.startsWith(short)) ?? short);

/** Reports whether a frame is a gap that may stand for stored messages to the user. */
export function concernsInbox({ type, reason, after, pos }: Frame): boolean {
  return type === "gap" && (reason === "ttl" || reason === "parked" || !!after && !!pos && after.split("-")[2] !== pos.split("-")[2]);
}

/** Returns a position in the store after which a group's missed messages lie, or NaN. */
export function missedAfter(pos = ""): number {
  const [, , user, groups, came] = pos.split("-");
  return Number(groups) || Number(came ?? user);
}

/** Returns a position that is at `held` for the user's messages, and at `pos` for the groups' messages. */
export function holdUser(held: string, pos: string): string {
  const [heldEpoch = "", heldCount, user = "0", , came] = held.split("-");
  const [epoch = "", count, , groups] = pos.split("-");
  if (!held || !Number(groups)) return held;
  // CAME stands in for an unknown USER. With all three parts, a position would be longer than a node accepts.
  // A count has no meaning in another epoch. The epoch ends with the user's tag once the position covers the store.
  return [epoch, epoch.startsWith(heldEpoch.replace(/[._].*/, "")) ? heldCount : count, user, groups, user === "0" && came].filter(Boolean).join("-");
}
