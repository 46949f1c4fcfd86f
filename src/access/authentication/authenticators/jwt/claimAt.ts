// Finds a claim in a token. Only properties of the token itself count, not those that every object inherits.
import { Predicate } from "effect"

export type Claims = { readonly [name: string]: unknown }

export const isClaims = (value: unknown): value is Claims => Predicate.isObject(value) && !Array.isArray(value)

/**
 * `name` is a claim, or a path such as "/realm_access/acl". Returns undefined if the name is "" or the token has no
 * such claim.
 */
export const claimAt = (claims: Claims, name: string): unknown => {
  if (name === "") return undefined
  if (!name.startsWith("/")) return own(claims, name)
  let at: unknown = claims
  for (const key of name.slice(1).split("/")) {
    if (!isClaims(at)) return undefined
    at = own(at, key)
  }
  return at
}

const own = (claims: Claims, name: string): unknown => Object.hasOwn(claims, name) ? claims[name] : undefined
