import { bootstrapOf, specOf, tokenRule } from '../agent/token-config.ts'
import { tokenPrimitives } from '../components/keys.ts'
import { isVoucherOf } from '../components/vouchers.ts'
import type { AgentConfig, ConfigSource, Rule, RuleViolation } from '../config/index.ts'
import { readConfig, siteFileOf } from '../config/index.ts'
import { isStaticAddress } from '../config/site-file.ts'
import { rangeSize } from '../core/addresses/lan.ts'
import { parsePrefix } from '../core/addresses/prefix.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { parseToken } from '../core/token/text.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { parseVoucher } from '../core/token/voucher.ts'
import { messageOf } from '../errors/index.ts'
import { readInstallOptions } from '../os/install/install-options.ts'
import { encryptionOwner } from '../os/install/prepare-encryption.ts'

/** Reports a token or voucher that is well-formed, but with which a new machine would not install or join. */
export const joiningRule: Rule = (config) => {
  if (config.tokenFile !== undefined)
    return [...encryptionFaults(config), ...tokenFileFaults(config, config.tokenFile)]
  const parsed = parseToken(config.token ?? '', tokenPrimitives)
  if (!parsed.ok) return []
  return [
    ...encryptionFaults(config),
    ...voucherFaults(config, parsed.token),
    ...addressFaults(config, parsed.token),
  ]
}

/** Refuses a static address in the file that several machines share. A file with a fixed hostname is that of one machine. */
export function sharedAddressRule(sources: readonly ConfigSource[]): Rule {
  return (config) => {
    const parsed = parseToken(config.token ?? '', tokenPrimitives)
    const bootstrap = parsed.ok ? bootstrapOf(config, parsed.token) : undefined
    if (bootstrap === undefined || ('expect' in bootstrap && bootstrap.expect === 1)) return []
    const suspects = [...config.machine.writeFiles.entries()].filter(
      ([, { path, content = '' }]) => path.endsWith('.network') && isStaticAddress(content),
    )
    const file = suspects.length === 0 ? undefined : siteFileOf(sources)
    const shared = file && readConfig([file], 'machine').config
    if (shared === undefined || shared.hostname?.includes('{{') === false) return []
    return suspects
      .filter(([, { content }]) => shared.machine.writeFiles.some((each) => each.content === content))
      .map(([at]) => ({
        path: `write_files.${at}.content`,
        message: 'every machine would get the same address, because the file matches a card by its name',
        suggestion:
          'Write one file for each machine, with `MACAddress=` under `[Match]`. If this configuration is for one machine alone, give it a fixed `hostname`.',
      }))
  }
}

function encryptionFaults(config: AgentConfig): readonly RuleViolation[] {
  try {
    if (readInstallOptions(config.machine.install).options.encrypt === 'tpm') encryptionOwner(config)
    return []
  } catch (error) {
    return [{ path: 'install.encrypt', message: messageOf(error) }]
  }
}

function tokenFileFaults(config: AgentConfig, tokenFile: string): readonly RuleViolation[] {
  const path = 'muster.token_file'
  const { machine, saidBy } = config
  const mentions = JSON.stringify(machine).split(tokenFile).length - 1
  const file = machine.writeFiles.find((each) => each.path === tokenFile && each.encoding === undefined)
  // A command or another entry may change the file.
  if (file && mentions === 1)
    return tokenRule({ ...config, token: file.content ?? '', saidBy: { ...saidBy, token: path } })
  if (mentions > 0 || machine.install === undefined) return []
  const suggestion = 'Use `muster.token`, unless the image has the file.'
  return [{ path, message: 'nothing in this configuration writes the file', suggestion, severity: 'warning' }]
}

/** Only warnings: nodes that have joined do not need it, and a cluster can have further operator keys. */
function voucherFaults({ voucher = '' }: AgentConfig, token: NetworkToken): readonly RuleViolation[] {
  const parsed = parseVoucher(voucher, tokenPrimitives)
  if (typeof parsed === 'string' || token.operatorKey === 'none') return []
  const warning = (message: string): readonly RuleViolation[] => [
    {
      path: 'muster.voucher',
      message,
      suggestion: 'Create one with `muster voucher new`.',
      severity: 'warning',
    },
  ]
  if (parsed.until * 1_000 < Date.now()) return warning('has expired: it admits no new machine')
  return isVoucherOf(parsed, keysOf(token, tokenPrimitives).networkId, token.operatorKey)
    ? []
    : warning('was made for another token, or with another operator key than the one in the token')
}

function addressFaults(config: AgentConfig, token: NetworkToken): readonly RuleViolation[] {
  const bootstrap = bootstrapOf(config, token)
  const {
    addresses: { ipv4 },
    lan,
  } = specOf(config, token)
  const onLan = lan ? rangeSize(lan) : Infinity
  if ('expect' in bootstrap && bootstrap.expect > onLan && onLan > 0)
    return [
      {
        path: 'muster.lan.addresses',
        message: `has room for ${onLan} of the ${bootstrap.expect} nodes that are expected`,
        suggestion: 'Use a larger range.',
      },
    ]
  const room = 2 ** (32 - (parsePrefix(ipv4)?.bits ?? 0)) - 2
  if (!('expect' in bootstrap) || bootstrap.expect <= room) return []
  const message = `the overlay network ${ipv4} has room for ${room} nodes, but ${bootstrap.expect} are expected`
  return [
    { path: config.saidBy.ipv4 ?? config.saidBy.token ?? '', message, suggestion: 'Use a larger network.' },
  ]
}
