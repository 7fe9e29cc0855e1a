import { isMap, parseDocument } from 'yaml'
import { tokenKeys } from './read.ts'

/**
 * The site's file for a machine that a node installs: with the current token, an unattended install of the image that it
 * has booted, and a new voucher unless that is empty. A file that has all that is returned as it is.
 */
export function configForNewMachine(
  text: string,
  { token, voucher }: { readonly token: string; readonly voucher: string },
): string {
  // With this schema every value is text, and is written back as it was: 0644 stays 0644.
  const document = parseDocument(text, { schema: 'failsafe' })
  let isChanged = false
  const set = (block: string, key: string, value: string): void => {
    if (document.getIn([block, key]) === value) return
    if (!isMap(document.get(block))) document.set(block, document.createNode({}))
    document.setIn([block, key], value)
    isChanged = true
  }
  const remove = (key: string): void => {
    if (document.hasIn(key.split('.'))) isChanged = document.deleteIn(key.split('.'))
  }
  if (document.hasIn(['p2p', 'network_token']) && !document.hasIn(['muster', 'token']))
    set('p2p', 'network_token', token)
  else {
    set('muster', 'token', token)
    for (const key of tokenKeys) if (key !== 'muster.token') remove(key)
  }
  if (voucher !== '') set('muster', 'voucher', voucher)
  set('install', 'auto', 'true')
  for (const key of [
    'source',
    'image',
    'system.source',
    'system.uri',
    'recovery-system.source',
    'recovery-system.uri',
  ])
    remove(`install.${key}`)
  return isChanged ? document.toString({ lineWidth: 0 }) : text
}
