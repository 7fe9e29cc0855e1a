import { isMap, parseDocument } from 'yaml'
import { tokenKeys } from './read.ts'

export interface NewMachine {
  readonly token: string
  readonly voucher: string
  /** Whether the cluster exists already. */
  readonly isJoining: boolean
}

/** With `expect: 1`, a machine that hears no node for a minute bootstraps a second cluster. This outlasts a node's reboot. */
const joinDelay = '1h'

/**
 * The site's file for a machine that a node installs: with the current token, an unattended install of the image that it
 * has booted, a new voucher unless that is empty, and a long bootstrap delay if the cluster exists. A file that has all
 * that is returned as it is.
 */
export function configForNewMachine(text: string, { token, voucher, isJoining }: NewMachine): string {
  // With this schema every value is text, and is written back as it was: 0644 stays 0644.
  const document = parseDocument(text, { schema: 'failsafe' })
  let isChanged = false
  const set = (block: string, key: string, value: string): void => {
    const path = [...block.split('.'), key]
    if (document.getIn(path) === value) return
    for (let depth = 1; depth < path.length; depth++)
      if (!isMap(document.getIn(path.slice(0, depth))))
        document.setIn(path.slice(0, depth), document.createNode({}))
    document.setIn(path, value)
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
  if (isJoining) set('muster.bootstrap', 'delay', joinDelay)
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

/** Such a file for a new site, whose machines have no cluster to wait for. */
export function withoutJoinDelay(text: string): string {
  const document = parseDocument(text, { schema: 'failsafe' })
  const bootstrap = document.getIn(['muster', 'bootstrap'])
  if (!isMap(bootstrap) || bootstrap.get('delay') !== joinDelay) return text
  document.deleteIn(['muster', 'bootstrap', ...(bootstrap.items.length > 1 ? ['delay'] : [])])
  return document.toString({ lineWidth: 0 })
}
