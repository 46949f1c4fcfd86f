// The texts of single sign-on that the first view needs.
export const ssoLoginTexts = {
  title: "Single sign-on",
  logIn: "Log in with single sign-on",
  otherAccount: "Log in as somebody else",
  otherTab: "This login has not begun in this tab. Try again."
} as const
