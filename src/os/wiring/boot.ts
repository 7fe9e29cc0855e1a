// Composition root for the boot. It loads no peer-to-peer code, so that commands start quickly.

import type * as Fetch from '../../adapters/fetch.ts'

export { tokenPrimitives } from '../../adapters/crypto.ts'
export { runProgram } from '../../adapters/exec.ts'

/** Most boots download nothing, and start sooner without TLS. */
export const fetchBytes: typeof Fetch.fetchBytes = async (...all) =>
  (await import('../../adapters/fetch.ts')).fetchBytes(...all)
