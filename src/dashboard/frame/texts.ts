export const loginTexts = {
  name: "Name",
  password: "Password",
  wrong: "The name or the password is wrong. The password of an MQTT user does not work here.",
  useKey: "Use an API key",
  useAccount: "Use an account",
  useLocal: "Use a local account",
  onlyLink:
    "If you cannot log in, ask an administrator. With a shell on the broker's machine, this command prints a link that logs you in.",
  noAccount:
    "No account, or password forgotten? Ask an administrator. If you log in at a proxy or in Home Assistant, open the dashboard from there.",
  withShell: "With a shell on the broker's machine, you can run one of these.",
  byLink: "This one prints a link that logs you in."
} as const
