// Defines an argument of `emqttd ctl` that names one thing, such as a client, a user or a listener.
// An empty name is wrong usage, because in a script it usually comes from a variable that is not set.
import { Argument } from "effect/cli"

export const namedArgument = (name: string, description: string) =>
  Argument.String(name).pipe(
    Argument.withDescription(description),
    Argument.filter((value) => value !== "", () => `<${name}> is empty`)
  )
