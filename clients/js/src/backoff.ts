/** The longest wait after so many attempts in a row. */
export const backoffMs = (tries: number): number => Math.min(30_000, 500 * 2 ** tries);
