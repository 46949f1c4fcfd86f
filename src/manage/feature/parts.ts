// Makes each part of a node a service of Effect. So the type of a layer lists the parts that it needs, and the
// compiler checks that they exist in its phase.
import { Context, Effect } from "effect"
import type { FeatureParts, Parts } from "../server/NodeParts.ts"

/** A layer cannot ask for `services`. */
export type PartName = keyof FeatureParts

/** The identifier of the service for each of these parts. */
export type Part<Name extends PartName> = `emqttd/part/${Name}`

/** The service is the property and not its value, so a getter stays one. */
const keyOf = <Name extends PartName>(name: Name) =>
  Context.Service<Part<Name>, PropertyDescriptor>(`emqttd/part/${name}`)

export const parts = <Name extends PartName>(
  ...names: ReadonlyArray<Name>
): Effect.Effect<Parts<Name>, never, Part<Name>> =>
  Effect.gen(function* () {
    const found = {}
    for (const name of names) Object.defineProperty(found, name, yield* keyOf(name))
    return found as Parts<Name>
  })

export const contextOfParts = (node: object): Context.Context<Part<PartName>> =>
  Context.makeUnsafe(
    new Map(Object.entries(Object.getOwnPropertyDescriptors(node)).map(([name, part]) => [`emqttd/part/${name}`, part]))
  )

/** Like `{ ...earlier, ...later }`, but getters stay getters. */
export const withParts = <A extends object, B extends object>(earlier: A, later: B): A & B =>
  Object.defineProperties({}, {
    ...Object.getOwnPropertyDescriptors(earlier),
    ...Object.getOwnPropertyDescriptors(later)
  }) as A & B
