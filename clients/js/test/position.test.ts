import assert from "node:assert/strict";
import { test } from "node:test";
import { holdUser, withTickets } from "../src/position.js";

test("tickets keep their long form", () => {
  assert.equal(withTickets("e-2", "e_a.1.tags-1"), "e-2");
  assert.equal(withTickets("e_a.1-2-3", "e_a.1.tags-1"), "e_a.1.tags-2-3");
  assert.equal(withTickets("e.turn_a.1_b.2-2", "e_a.1.tags-1"), "e.turn_a.1.tags_b.2-2");
  assert.equal(withTickets("e_b.2.more-2", "e_a.1.tags_b.2-1"), "e_b.2.more-2");
});

test("a new ticket does not release the user's messages", () => {
  assert.equal(holdUser("e_a.1-4-10-20", "e_b.2-5-11-21"), "e_b.2-4-10-21");
});
