// What a feature adds to the API, the site and the command line.
export interface Management {}
