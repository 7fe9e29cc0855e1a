import { existsSync } from 'node:fs'

const library = `/usr/lib/${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu/faketime/libfaketimeMT.so.1`

/** Whether Debian's package `libfaketime` is installed. */
export const hasFaketime: boolean = existsSync(library)

/**
 * The environment in which a program and its children see another wall clock. The caller adds `FAKETIME` (an offset such as
 * `+400d`) or `FAKETIME_TIMESTAMP_FILE` (a file that holds one). The machine's clock is not touched.
 */
export const faketimeEnvironment: Readonly<Record<string, string>> = {
  LD_PRELOAD: library,
  FAKETIME_CACHE_DURATION: '1',
  FAKETIME_DONT_FAKE_MONOTONIC: '1',
  FAKETIME_DISABLE_SHM: '1',
  NO_FAKE_STAT: '1',
}
