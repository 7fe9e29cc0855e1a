/** Version of muster. A test compares it with package.json. */
export const version: string = '0.6.0'

/** Version of the message protocol. A node refuses peers with an older one. */
export const protocolVersion: number = 1
