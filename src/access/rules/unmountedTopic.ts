/** The topic as the client wrote it, without its mount point. Access rules judge this one. */
export const unmountedTopic = (mountpoint: string, topic: string): string =>
  mountpoint === "" ? topic : topic.slice(mountpoint.length)
