// Where the page gets the run's state from. Nothing else in the page asks a server about the run.

import { pageKey } from './link.mjs';
import { openSealed, showNote } from './relay.mjs';

const askAtMost = 10000; // timeout of a request, in milliseconds

/** Fetches a path relative to the page. It throws a TypeError or a TimeoutError if there is no answer. */
export function request(path, headers = {}) {
  return fetch(new URL(path, document.baseURI), {
    headers,
    cache: 'no-store',
    credentials: 'omit',
    redirect: 'error',
    signal: AbortSignal.timeout?.(askAtMost),
  });
}

/**
 * Returns {status, state} for the invitation that readLink has read. state is run.json (see docs/internals/page.md) if
 * status is 200. 401 means that the invitation is unknown, and 503 that the run has not started. It throws as request
 * does. unsaved tells the server that this page may still want to save the model.
 */
export async function fetchState(link, { unsaved = false } = {}) {
  const answer = await request(`run.json${unsaved ? '?unsaved' : ''}`, {
    Authorization: `Shoal ${await pageKey(link.secret)}`,
  });
  const state = answer.ok ? await answer.json() : null;
  if (state?.sealed) return { status: answer.status, state: showNote(await openSealed(state.sealed, link.secret)) };
  return { status: answer.status, state };
}

/** Returns {ready, building, bytes} for the program that a tab runs, or null if the server doesn't say. */
export const fetchProgram = () =>
  request('program.json')
    .then((answer) => answer.json())
    .catch(() => null);
