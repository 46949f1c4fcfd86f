export const accountTexts = {
  title: "Dashboard accounts",
  none: "There is no account. With one, you log in here by name and password.",
  add: {
    verb: "Add account",
    title: "Add an account",
    effect: "It opens only this dashboard. The password has at least 8 characters."
  },
  logsInAs: (name: string) => `This account logs in as ${name}.`,
  role: {
    verb: "Change role",
    title: "Change the role of this account",
    effect:
      "It applies at once, also in browsers that are logged in. API keys that the account has made keep their roles."
  },
  password: {
    verb: "Set password",
    title: "Set a new password",
    effect: "All browsers with this account have to log in again."
  },
  own: {
    open: "My password",
    verb: "Change password",
    title: "Change your password",
    effect: "It has at least 8 characters. Other browsers with this account have to log in again.",
    present: "Present password",
    next: "New password",
    repeated: "New password again",
    differ: "The two new passwords differ."
  },
  removeKeys: (total: number, names: ReadonlyArray<string>) =>
    `Also delete the API keys that it has made (${total}): ${names.join(", ")}${total > names.length ? ", …" : ""}`,
  remove: { verb: "Delete", title: "Delete this account?", effect: "All browsers with this account are logged out." }
} as const
