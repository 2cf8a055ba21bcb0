/** Resolves with a function that frees the place, once a place is free. Callers get their places in order. */
export type Limiter = () => Promise<() => void>;

/** Returns a limiter with a number of places. */
export function limiter(places: number): Limiter {
  const waiting: (() => void)[] = [];
  let free = places;
  const release = (): void => {
    const next = waiting.shift();
    if (next) next();
    else free++;
  };
  return () => new Promise(resolve => {
    if (free) {
      free--;
      resolve(release);
    } else {
      waiting.push(() => { resolve(release); });
    }
  });
}
