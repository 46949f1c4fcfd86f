/**
 * Finds the module of a thread. From the source, the path `near` applies, relative to the module that starts the
 * thread. In a compiled binary, the path `fromSrc` applies. There, modules are bundled into one folder, but entry
 * points keep their path in src/. So each thread's module must be an entry point of the build.
 */
export const threadUrl = (startedBy: string, near: string, fromSrc: string): URL =>
  new URL(/\/(?:\$bunfs|(?:~|%7E)BUN)\//.test(startedBy) ? fromSrc : near, startedBy)
