// Where the page gets the run's state from. Nothing else in the page asks a server about the run.

import { pageKey } from './link.mjs';
import { openModel, openSealed, showNote } from './relay.mjs';

const askAtMost = 10000; // timeout of a request, in milliseconds

/** Fetches a path relative to the page. It throws a TypeError or a TimeoutError if there is no answer. */
export function request(path, headers = {}, signal = AbortSignal.timeout?.(askAtMost)) {
  return fetch(new URL(path, document.baseURI), {
    headers,
    cache: 'no-store',
    credentials: 'omit',
    redirect: 'error',
    signal,
  });
}

const authorization = async (link) => ({ Authorization: `Shoal ${await pageKey(link.secret)}` });

/**
 * Returns {status, state} for the invitation that readLink has read. state is run.json (see docs/internals/page.md) if
 * status is 200. 401 means that the invitation is unknown, and 503 that the run has not started. It throws as request
 * does. unsaved tells the server that this page may still want to save the model.
 */
export async function fetchState(link, { unsaved = false } = {}) {
  const answer = await request(`run.json${unsaved ? '?unsaved' : ''}`, await authorization(link));
  const state = answer.ok ? await answer.json() : null;
  if (state?.sealed) return { status: answer.status, state: showNote(await openSealed(state.sealed, link.secret)) };
  return { status: answer.status, state };
}

/** Fetches the model of run.json through a relay, as openModel does. The relay ends a transfer that stalls. */
export async function fetchModel(link, model, onProgress) {
  const answer = await request(model.url, await authorization(link), null);
  if (!answer.ok) throw new Error(`the relay answers with error ${answer.status}`);
  return openModel(answer.body, model.secret, onProgress);
}

/** Returns {ready, building, bytes} for the program that a tab runs, or null if the server doesn't say. */
export const fetchProgram = () =>
  request('program.json')
    .then((answer) => answer.json())
    .catch(() => null);
