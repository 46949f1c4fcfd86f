// Spreads JSON over lines for `emqttd sub --pretty`, in the layout of mosquitto_sub. Texts and numbers stay as they are.

/** `json` is valid and has no space outside its texts. */
export const prettyJson = (json: string): string => {
  const open: Array<string> = []
  const line = (): string => `\n${"\t".repeat(open.length)}`
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|[{}[\],:]/g, (token) => {
    switch (token) {
      case "{}":
        return `{${line()}}`
      case "{":
      case "[":
        open.push(token)
        return token === "{" ? token + line() : token
      case "}":
      case "]":
        open.pop()
        return token === "}" ? line() + token : token
      case ",":
        return open.at(-1) === "{" ? token + line() : ", "
      case ":":
        return ":\t"
      default:
        return token
    }
  })
}
