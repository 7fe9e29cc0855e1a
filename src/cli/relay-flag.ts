import type { RelayAddress } from '../core/model/relay.ts'
import { relaysMax } from '../core/model/relay.ts'
import { usage } from './arguments.ts'
import type { Flag, FlagValues } from './command.ts'

export const relayFlag: Readonly<Record<'relay', Flag>> = {
  relay: {
    group: 'Network',
    type: 'string',
    value: 'HOST[:PORT]',
    multiple: true,
    summary: 'a `muster relay` for machines behind NAT (default port 443)',
  },
}

/** The addresses in `--relay`. Throws ERR_USAGE. */
export async function relaysOf(flags: FlagValues): Promise<readonly RelayAddress[]> {
  const { relayAddress } = await import('../config/index.ts')
  const texts = flags.texts('relay')
  if (texts.length > relaysMax) throw usage(`--relay may be given at most ${relaysMax} times`)
  return texts.map((text) => {
    const address = relayAddress(text)
    if (address === undefined) throw usage(`--relay: '${text}' is not a host or host:port`)
    return address
  })
}
