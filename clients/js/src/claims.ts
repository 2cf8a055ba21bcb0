/** Returns the claims of a JWT without verifying them. */
export function claimsOf(token: string): { sub?: unknown; sid?: unknown } {
  try {
    return JSON.parse(atob((token.split(".") as [string, string])[1].replace(/-/g, "+").replace(/_/g, "/"))) as object | null ?? {};
  } catch {
    return {}; // the node reports a malformed token
  }
}
