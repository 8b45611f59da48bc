// The address of a page, such as #stream?account=SHOP&stream=ORDERS. It holds all that the page shows, so it can be sent on.

/**
 * @typedef {{
 *   view: string, server?: string, account?: string, stream?: string, consumer?: string,
 *   filter?: string, order?: string, after?: string, minutes?: string
 * }} Route
 */

/** @type {() => Route} */
export function currentRoute() {
  const [view, ...query] = location.hash.slice(1).split('?');
  return {...Object.fromEntries(new URLSearchParams(query.join('?'))), view};
}

/** @type {(route: Route) => string} */
export function address({view, ...fields}) {
  const query = new URLSearchParams(Object.entries(fields).filter(([, value]) => value)).toString();
  return query ? `#${view}?${query}` : `#${view}`;
}

/** @type {(server: string) => Route} */
export const serverRoute = server => ({view: 'server', server});

/** @type {(account: string) => Route} */
export const accountRoute = account => ({view: 'account', account});

/** @type {(account: string, stream: string) => Route} */
export const streamRoute = (account, stream) => ({view: 'stream', account, stream});

/** @type {(account: string, stream: string, consumer: string) => Route} */
export const consumerRoute = (account, stream, consumer) => ({view: 'consumer', account, stream, consumer});
