// Proves that the site's address and names, and the address of the API, stay with a node that works. Needs root.
import { describe } from 'vitest'
import { addressOfApi } from './addresses/api.ts'
import { siteWithAddress, siteWithoutAddress } from './addresses/site.ts'

describe('three servers with an address', () => {
  siteWithAddress()
})
describe('a server and a worker without an address', () => {
  siteWithoutAddress()
})
describe('the address of the API', () => {
  addressOfApi()
})
