/**
 * The location of a thread's module: `near` the module that starts the thread, or `fromSrc` in a compiled binary. In
 * such a binary, modules are bundled into one folder, but entry points keep their path in src/. So each thread's module
 * must be an entry point of the build.
 */
export const threadUrl = (startedBy: string, near: string, fromSrc: string): URL =>
  new URL(/\/(?:\$bunfs|~BUN)\//.test(startedBy) ? fromSrc : near, startedBy)
