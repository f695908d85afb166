// Replaces wasm/web/peer.mjs in tests of the page. It relays messages between the test and the page.

const say = new BroadcastChannel('shoal-say');
const told = new BroadcastChannel('shoal-told');
say.onmessage = (e) => postMessage(e.data);
onmessage = (e) => told.postMessage(e.data);
