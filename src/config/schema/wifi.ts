import { z } from 'zod'
import { flag, pattern } from './fields.ts'

/** The wireless network that a machine joins. */
export interface WifiBlock {
  ssid: string
  /** Undefined: an open network. */
  password?: string | undefined
  country?: string | undefined
  hidden?: boolean | undefined
}

const bytesOf = (text: string): number => new TextEncoder().encode(text).length

function isPassword(text: string): boolean {
  return /^[\da-f]{64}$/i.test(text) || (bytesOf(text) >= 8 && bytesOf(text) <= 63 && !/\p{Cc}/u.test(text))
}

export const wifiSchema: z.ZodType<WifiBlock | undefined> = z
  .strictObject({
    ssid: z
      .string()
      .min(1)
      .refine((text) => bytesOf(text) <= 32, { error: 'expected a name of at most 32 bytes' })
      .describe('Name of the network.'),
    password: z
      .string()
      .refine(isPassword, { error: 'expected 8 to 63 characters, or 64 hexadecimal digits' })
      .optional()
      .describe('Password for WPA2 or WPA3 Personal. Omit it for an open network.'),
    country: pattern(
      /^[A-Za-z]{2}$/,
      'a country code such as `DE`',
      'Country whose channels may be used. Without it, some 5 GHz networks are not found.',
    ),
    hidden: flag('The network does not broadcast its name.', false),
  })
  .optional()
  .describe('A wireless network. The image must be built with `--wifi`.')
