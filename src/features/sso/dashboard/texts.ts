// The texts of the form for single sign-on.
import { ssoLoginTexts } from "./loginTexts.ts"

export const ssoTexts = {
  title: ssoLoginTexts.title,
  addresses: "Enter these at the provider",
  uris: [["Redirect URI", "sso/callback"], ["Redirect URI after a logout", "."], [
    "Back-channel logout URL",
    "sso/logout"
  ]],
  remove: {
    verb: "Switch off",
    title: "Switch single sign-on off?",
    effect: "All who have logged in through the provider are logged out."
  },
  test: {
    title: "Test login",
    hint: "Finds the provider with these entries. Then you log in there, and see your claims and your role."
  },
  logIn: "Log in at the provider, in a new tab",
  sources: new Map([
    ["id_token", "Claims of the ID token"],
    ["access_token", "Claims of the access token"],
    ["userinfo", "Claims of UserInfo"]
  ])
} as const
