// The kinds of flags that the commands have.
import { Flag } from "effect/cli"

/** `metavar` stands for the value in the help. */
export const textFlag = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description))

export const optionalFlag = (name: string, metavar: string, description: string) =>
  Flag.optional(textFlag(name, metavar, description))

export const switchFlag = (name: string, description: string) =>
  Flag.Boolean(name).pipe(Flag.withDescription(description), Flag.withDefault(false))

export const qosFlag = (description: string) =>
  Flag.Literals("qos", ["0", "1", "2"]).pipe(
    Flag.withMetavar("N"),
    Flag.withDescription(description),
    Flag.withDefault("0" as const)
  )
