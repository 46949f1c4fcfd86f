// Says why the example of a page must not run in a test. Examples may reach only the broker that the test has started.
// Invariant: an example that names any other address, or runs another program, is invalid. If in doubt, it is invalid.

/** The address of the broker in all pages. The test puts its own in this place. */
export const documentedUrl = "http://127.0.0.1:18083"

/** Other programs and commands, such as `emqttd pub`, would connect to a port that is not the test's. */
const allowedCommand = /^(curl|emqttd ctl|export) (?!.*\bcluster join\b)/

/** A URL, a name or an address with dots that is no path, a name with a port, or an IPv6 address. */
const address =
  /\w+:\/\/[^\s'"]*|(?<![\w./%-])[\w-]+(\.[\w-]+)+(:\d+)?|(?<![\w./%-])[\w-]+:\d+(?![\w-])|\[[\da-f:]+\]/gi

export const exampleError = (script: string): string | undefined => {
  const lines = script.replaceAll("\\\n", " ").split("\n").filter((line) => !/^(#.*|\s*)$/.test(line))
  const command = lines.find((line) => !allowedCommand.test(line) || /[;|&`]|\$\(/.test(withoutTexts(line)))
  if (command !== undefined) return `it runs something else than curl and emqttd ctl: ${command}`
  const [other] = lines.flatMap((line) => ownAddressesRemoved(line).match(address) ?? [])
  return other === undefined ? undefined : `it names another address than ${documentedUrl}: ${other}`
}

/** Without the quoted texts and the comment at its end. */
const withoutTexts = (line: string): string => line.replaceAll(/'[^']*'|"[^"`$]*"/g, "").replace(/\s#.*/, "")

/** With --unix-socket the name in the URL is not used. */
const ownAddressesRemoved = (line: string): string =>
  line
    .replaceAll(/http:\/\/127\.0\.0\.1:18083(?=[/\s'"]|$)/g, "")
    .replace(/(--unix-socket data\/\S+ (?:-X \w+ )?)http:\/\/localhost\//, "$1")
