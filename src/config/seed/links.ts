import { isIP } from 'node:net'
import { z } from 'zod'

// A machine's network as a hypervisor describes it, whatever the format.

/** Lines of one section. Those without a value are left out. */
export type Settings = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>

export interface Route {
  /** A network, or `default`. */
  readonly to: string
  readonly via?: string | undefined
  /** The gateway needs no route of its own. */
  readonly isOnLink?: boolean | undefined
  readonly more?: Settings
}

export interface Link {
  /** The name of a virtual link. A card's only serves to refer to it, unless it has no `match`. */
  readonly name: string
  readonly kind: 'card' | 'bond' | 'bridge' | 'vlan'
  readonly match?:
    | { mac?: string | undefined; name?: string | undefined; driver?: readonly string[] | undefined }
    | undefined
  /** The address that it is given. */
  readonly mac?: string | undefined
  readonly mtu?: number | undefined
  readonly isOptional?: boolean | undefined
  readonly dhcp4?: Settings | undefined
  readonly dhcp6?: Settings | undefined
  readonly acceptsRa?: boolean | undefined
  /** Undefined: the default for its kind of link. */
  readonly linkLocal?: readonly ('ipv4' | 'ipv6')[] | undefined
  readonly addresses?: readonly string[] | undefined
  /** For the section of an address, if it has any. */
  readonly addressSettings?: Readonly<Record<string, Settings>> | undefined
  readonly routes?: readonly Route[] | undefined
  readonly rules?: readonly Settings[] | undefined
  readonly dns?: readonly string[] | undefined
  /** The members of a bond or a bridge, or the link that carries a VLAN. */
  readonly lower?: readonly string[] | undefined
  /** The member that a bond prefers. */
  readonly primary?: string | undefined
  /** For the section of its kind. */
  readonly settings?: Settings | undefined
  /** What a bridge says about each of its ports. */
  readonly ports?: Readonly<Record<string, Settings>> | undefined
  /** Further lines of its `.network` file. */
  readonly more?: Partial<Record<'Link' | 'Network' | 'Bridge' | 'IPv6AcceptRA', Settings>> | undefined
  /** The keys of its description that have no effect here. */
  readonly unused?: readonly string[] | undefined
}

/** Says what in a description cannot be translated. */
export class Untranslatable extends Error {}

export const word: z.ZodString = z.string().regex(/^[\w.:*?+/[\]-]+$/, 'expected one word')
export const ip: z.ZodType<string> = z.string().refine((text) => isIP(text) !== 0, 'expected an IP address')
export const mac: z.ZodType<string> = z
  .string()
  .toLowerCase()
  .regex(/^([\da-f]{2}:){5}[\da-f]{2}$/, 'expected a MAC address')
export const count: z.ZodType<number> = z
  .string()
  .regex(/^\d{1,10}$/, 'expected a number')
  .transform(Number)
export const flag: z.ZodType<boolean> = z.stringbool()
/** Has no effect. */
export const ignored: z.ZodOptional<z.ZodUnknown> = z.unknown().optional()

/** The keys that ask for something. */
export function keysInUse(values: Readonly<Record<string, unknown>>): readonly string[] {
  return Object.keys(values).filter((key) => !/^(false|no|off|)$/i.test(String(values[key] ?? '')))
}

/** One value, a list of them, or several in one text. */
export function listOf<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z.preprocess(
    (value) => (typeof value === 'string' ? value.split(/[\s,]+/).filter(Boolean) : value),
    z.array(item),
  )
}

/** Throws Untranslatable with the place of the first fault. */
export function parsed<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value)
  if (result.success) return result.data
  const issue = result.error.issues[0]!
  const place = issue.path.join('.')
  if (issue.code === 'unrecognized_keys')
    throw new Untranslatable(`${[...issue.path, issue.keys[0]].join('.')} is not supported`)
  throw new Untranslatable(`${place === '' ? '' : `${place}: `}${issue.message}`)
}

/** `ADDRESS/LENGTH`, from an address that has a length, or a mask in any spelling. Throws Untranslatable. */
export function withLength(address: string, mask?: string): string {
  const [host = '', given = mask, ...rest] = address.split('/')
  if (given === undefined) throw new Untranslatable(`${address} has no prefix length or netmask`)
  const length = /^\d+$/.test(given) ? Number(given) : lengthOfMask(given)
  if (rest.length > 0 || isIP(host) === 0 || !(length <= (isIP(host) === 4 ? 32 : 128)))
    throw new Untranslatable(`${JSON.stringify(`${host}/${given}`)} is not an address with a prefix length`)
  return `${host}/${length}`
}

/** Not a number if it is no mask. */
function lengthOfMask(mask: string): number {
  if (isIP(mask) === 0 || /::./.test(mask)) return Number.NaN
  const [radix, width] = isIP(mask) === 4 ? [10, 8] : [16, 16]
  const groups = mask.split(/[.:]/).map((group) =>
    Number.parseInt(group || '0', radix)
      .toString(2)
      .padStart(width, '0'),
  )
  return /^(1*)0*$/.exec(groups.join(''))?.[1]?.length ?? Number.NaN
}

/** Whether the link asks for more than a link-local address. */
export function hasAddresses({ dhcp4, dhcp6, acceptsRa, addresses = [] }: Link): boolean {
  return Boolean(dhcp4 ?? dhcp6 ?? acceptsRa) || addresses.length > 0
}
