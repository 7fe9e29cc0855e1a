// Composition root for the boot. It loads no peer-to-peer code, so that commands start quickly.

export { tokenPrimitives } from '../../adapters/crypto.ts'
export { runProgram } from '../../adapters/exec.ts'
export { fetchBytes } from '../../adapters/fetch.ts'
