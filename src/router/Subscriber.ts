// Exports a session and its subscription as the router sees them. They are declared in two files because a Subscriber
// takes Routes.
export type { Subscriber } from "./Route.ts"
export type { Subscription } from "./Subscription.ts"
