// Opens what a relay serves: the state, in place of run.json, and the trained model. sealed.go and transfer.go in
// cmd/shoal/internal/page define the formats.

const bytes = (base64) => Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
const text = (data) => new TextDecoder().decode(data);
const nonce = 12; // bytes before the ciphertext
const sealedSize = 512 * 1024 + 28; // bytes of each piece of a model, except the last

async function unseal(secret, data) {
  const raw = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`shoal state\0${secret}`));
  const key = await crypto.subtle.importKey('raw', raw, 'AES-GCM', false, ['decrypt']);
  const iv = data.subarray(0, nonce);
  return new Uint8Array(await crypto.subtle.decrypt({ name: 'AES-GCM', iv }, key, data.subarray(nonce)));
}

/**
 * Returns run.json for one who knows a link's secret or code. Its note says what a visitor should know about the
 * relay's copy. A run that has fallen silent counts as paused, since it can be resumed.
 */
export async function openSealed(sealed, secret) {
  let packed, own, watch;
  try {
    [own, watch] = text(await unseal(secret, bytes(sealed.codes))).split(' ');
    packed = await unseal(sealed.live ? own : watch, bytes(sealed.state));
  } catch {
    throw new Error('the relay’s copy of the run doesn’t open with this link');
  }
  const end = packed.indexOf(10); // of the line with the link
  const unpacked = new Blob([packed.subarray(end + 1)]).stream().pipeThrough(new DecompressionStream('gzip'));
  const state = { ...(await new Response(unpacked).json()), link: text(packed.subarray(0, end)) };
  if (state.model) state.model.secret = `${own} ${state.model.url}`;
  if (!sealed.live && !state.ended) {
    const when = new Date(1000 * sealed.heard).toLocaleString('en', { dateStyle: 'medium', timeStyle: 'short' });
    return { ...state, ended: 'paused', note: `The run was last heard from on ${when}.` };
  }
  if (sealed.note && !state.ended) state.note = `${sealed.note[0].toUpperCase()}${sealed.note.slice(1)}.`;
  return state;
}

/** Returns the zip file in a stream of sealed pieces, or throws. onProgress gets the number of bytes so far. */
export async function openModel(stream, secret, onProgress) {
  const [reader, piece, parts] = [stream.getReader(), new Uint8Array(sealedSize), []];
  let filled = 0;
  const open = async () => {
    // A browser may keep blobs on its disk.
    parts.push(new Blob([await unseal(`${secret} ${parts.length}`, piece.subarray(0, filled))]));
    filled = 0;
  };
  for (let got = await reader.read(); !got.done; got = await reader.read()) {
    for (let rest = got.value; rest.length > 0; ) {
      const n = Math.min(rest.length, sealedSize - filled);
      piece.set(rest.subarray(0, n), filled);
      [filled, rest] = [filled + n, rest.subarray(n)];
      if (filled === sealedSize) await open();
    }
    onProgress(parts.length * sealedSize + filled);
  }
  await open();
  return new Blob(parts, { type: 'application/zip' });
}

/** Shows a state's note below the run's headline, or removes the one that is there. Returns the state. */
export function showNote(state) {
  const shown = document.getElementById('relay-note');
  if (!state.note) shown?.remove();
  else if (shown?.textContent !== state.note) {
    const note = Object.assign(document.createElement('p'), { id: 'relay-note', className: 'note' });
    note.textContent = state.note;
    note.style.margin = '10px 0 0';
    shown?.remove();
    document.querySelector('section.run').append(note);
  }
  return state;
}
