import { z } from 'zod'
import { flag, oneOf, text, texts, whole } from './fields.ts'

/** A user of the machine, as cloud-init writes it. */
export interface User {
  name: string
  gecos?: string | undefined
  homedir?: string | undefined
  groups?: string | string[] | undefined
  primary_group?: string | undefined
  lock_passwd?: boolean | undefined
  no_create_home?: boolean | undefined
  no_log_init?: boolean | undefined
  no_user_group?: boolean | undefined
  passwd?: string | undefined
  shell?: string | undefined
  ssh_authorized_keys?: string[] | undefined
  /** `false`: none. */
  sudo?: string | string[] | false | undefined
  system?: boolean | undefined
  uid?: string | number | undefined
}

/** How the content of a file is written in YAML. */
export const fileEncodings = [
  'b64',
  'base64',
  'gz',
  'gzip',
  'gz+b64',
  'gz+base64',
  'gzip+b64',
  'gzip+base64',
  'text/plain',
] as const

export type FileEncoding = (typeof fileEncodings)[number]

/** A file that is written at boot. */
export interface WriteFile {
  path: string
  content?: string | undefined
  encoding?: FileEncoding | undefined
  owner?: string | number | undefined
  group?: string | number | undefined
  owner_string?: string | undefined
  ownerstring?: string | undefined
  permissions?: string | number | undefined
  append?: boolean | undefined
  defer?: boolean | undefined
}

const textOrTexts = z.union([z.string(), z.array(z.string())], {
  error: 'expected a string or a list of strings',
})
const textOrNumber = z.union([z.string(), z.number()], { error: 'expected a string or a number' })
const required = (description: string): z.ZodString => z.string().min(1).describe(description)

/** Fields of a user besides the name. */
export const userFields = {
  gecos: text('Full name.'),
  homedir: text('Home directory.'),
  groups: textOrTexts.optional().describe('Groups, as a list or comma-separated.'),
  primary_group: text('Primary group.'),
  lock_passwd: flag('Disable password login.'),
  no_create_home: flag('Do not create a home directory.'),
  no_log_init: flag('Do not add the user to the login logs. New users never have an entry there.'),
  no_user_group: flag("Do not create a group with the user's name; `users` becomes the primary group."),
  passwd: text('Password, preferably hashed.'),
  shell: text('Login shell.'),
  ssh_authorized_keys: texts('SSH public keys, or `github:NAME` or `gitlab:NAME`.'),
  sudo: z
    .union([z.string(), z.array(z.string()), z.literal(false)], {
      error: 'expected a string, a list of strings, or false',
    })
    .optional()
    .describe('sudo rules, or `false` for none.'),
  system: flag('Create a system user.'),
  uid: textOrNumber.optional().describe('User id.'),
}

const user: z.ZodType<User> = z.strictObject({ name: required('Login name.'), ...userFields })

/** `users:`. */
export const usersSchema: z.ZodType<User[] | undefined> = z
  .array(user)
  .optional()
  .describe('User accounts to create.')

/** `write_files:`. */
export const writeFilesSchema: z.ZodType<WriteFile[] | undefined> = z
  .array(
    z.strictObject({
      path: required('Path.'),
      content: z.string().optional().describe('Content.'),
      encoding: oneOf(fileEncodings, 'Encoding of `content`.'),
      owner: textOrNumber.optional().describe('Owner as `user:group`, such as `root:root`, or a user id.'),
      group: textOrNumber.optional().describe('Group name or id.'),
      owner_string: text('Alias of `owner`.'),
      ownerstring: text('Alias of `owner`.'),
      permissions: textOrNumber.optional().describe('File mode, such as `"0644"`.'),
      append: flag('Append to the file instead of replacing it.'),
      defer: flag('Write the file after the users are created.'),
    }),
  )
  .optional()
  .describe('Files to write at boot.')

/** `runcmd:`: shell lines, or argument lists. */
export const runCommandsSchema: z.ZodType<(string | string[])[] | undefined> = z
  .array(textOrTexts)
  .optional()
  .describe('Commands to run at boot.')

/** Growing the root file system, as cloud-init spells it. */
export const growPartSchema: z.ZodType = z
  .strictObject({
    mode: oneOf(['auto', 'growpart', 'off'], 'How to grow the partitions.'),
    devices: texts('Partitions to grow.'),
    ignore_growroot_disabled: flag('Grow them even if growroot is disabled.'),
    size: whole(0, 2 ** 40, 'New size.'),
  })
  .optional()
  .describe('Partition resizing.')
