import type { RuleViolation } from '../../../config/index.ts'
import { linesOf, warningIn } from './site.ts'
import type { SiteFile } from './site.ts'

// Files for sysctl, modules and udev, whose readers skip a line that they cannot parse.

/** Modules that k3s or a storage driver loads, after the configuration has been applied. */
const lateModules = /^(nf_|nft_|ip_vs|xt_|br_netfilter|dm[_-]|iscsi|nbd|rbd|bonding|wireguard|zfs|vfio)/

const udevRule = /^([\s,]*[A-Z_]+(\{[^}]*\})?\s*(==|!=|[-+:]?=)\s*e?"([^"\\]|\\.)*")+[\s,]*$/

/** Checks a file for sysctl, modules-load, modprobe or udev. */
export function checkKernelFile(file: SiteFile): readonly RuleViolation[] {
  const check = lineChecks.find(([paths]) => paths.test(file.path))?.[1]
  if (check === undefined) return []
  return linesOf(file).flatMap(({ line, text }) => {
    const [message, suggestion] = check(text) ?? []
    return message === undefined ? [] : [warningIn(file, line, message, suggestion)]
  })
}

type LineCheck = (text: string) => readonly [message: string, suggestion: string] | undefined

const sysctl: LineCheck = (text) => {
  if (/^-\S+$/.test(text)) return undefined
  if (!/^[^\s=]+\s*=/.test(text)) return ['systemd-sysctl ignores this line', 'Write `name = value`.']
  return /=\s*["']/.test(text) ? ['the quotes would be part of the value', 'Remove them.'] : undefined
}

const modulesLoad: LineCheck = (text) =>
  /\s/.test(text)
    ? [
        'the whole line is read as one module name',
        'Write one name per line; options belong in /etc/modprobe.d.',
      ]
    : undefined

const modprobe: LineCheck = (text) => {
  const [, verb, name = ''] = /^(blacklist|options)\s+(\S+)/.exec(text) ?? []
  if (verb === undefined || lateModules.test(name)) return undefined
  const argument = verb === 'blacklist' ? `modprobe.blacklist=${name}` : `${name}.OPTION=VALUE`
  return [
    `this has no effect if ${name} drives hardware in the machine: the module is loaded before the file is written`,
    `Use \`muster iso --kernel-arguments ${argument}\`.`,
  ]
}

const udev: LineCheck = (text) => {
  if (
    !udevRule.test(text) ||
    /(^|,)\s*(ACTION|KERNELS?|SUBSYSTEMS?|DRIVERS?|ATTRS\{[^}]*\})\s*=\s*"/.test(text)
  )
    return [
      'udev ignores this rule',
      'Write `KEY=="value"` to match and `KEY="value"` to assign, separated by commas, with no trailing comment.',
    ]
  return /SUBSYSTEM=="net"/.test(text)
    ? [
        'udev sets up network interfaces before this rule is written',
        'Use a `.network` file that matches `PermanentMACAddress=`, or a command.',
      ]
    : undefined
}

const lineChecks: readonly (readonly [RegExp, LineCheck])[] = [
  [/^\/etc\/sysctl\.(d\/.*\.)?conf$/, sysctl],
  [/^\/etc\/modules-load\.d\/.*\.conf$/, modulesLoad],
  [/^\/etc\/modprobe\.d\/.*\.conf$/, modprobe],
  [/^\/etc\/udev\/rules\.d\/.*\.rules$/, udev],
]
