// The text of --help. The main command line uses it, and so do `emqttd pub`, `sub` and `bench`, which parse their own
// options.
import { CliOutput, type HelpDoc } from "effect/cli"
import { noColour } from "../config/environment.ts"

/**
 * The library's help with two corrections: `emqttd` itself needs no subcommand, and EXAMPLES gets a blank line before
 * it.
 */
export const helpText = (doc: HelpDoc.HelpDoc): string => {
  const usage = doc.commandPath?.length === 1 ? doc.usage.replace("<subcommand>", "[subcommand]") : doc.usage
  return CliOutput.defaultFormatter({ colors: process.stdout.isTTY && !noColour() })
    .formatHelpDoc({ ...doc, usage })
    .replace(/([^\n])\n((?:\u001b\[\d+m)*EXAMPLES)/, "$1\n\n$2")
}
