// The button with which a member saves the trained model.

import { bytes } from './format.mjs';
import { fetchModel } from './source.mjs';

/**
 * Takes charge of the button. A daemon's page lets the browser download the model. A relay's has to fetch and open it
 * first. onChange asks for a call of show.
 */
export function saveButton(button, onChange) {
  let model, link;
  let opened = ''; // the URL of the file that came through a relay
  let received = null; // bytes, while it is on its way

  const self = {
    saved: false,
    failed: false,
    /** offered is the model of run.json, if it can be had now. invitation is from readLink. */
    show(offered, invitation) {
      if (!opened && received === null) [model, link] = [/^\w[\w/-]*$/.test(offered?.url ?? '') && offered, invitation];
      button.parentElement.hidden = !model;
      if (!model) return;
      button.href = opened || model.url;
      button.download = opened && `${model.name}.zip`;
      button.setAttribute('aria-disabled', received !== null);
      const label =
        received === null
          ? `Save the ${model.adapter ? 'adapter' : 'model'} (${bytes(model.bytes)})`
          : `Saving: ${bytes(Math.min(received, model.bytes))} of ${bytes(model.bytes)}`;
      if (button.textContent !== label) button.textContent = label;
    },
  };

  function progress(n) {
    received = n;
    onChange();
  }

  button.addEventListener('click', async (e) => {
    self.saved = !model.secret || opened !== '';
    if (self.saved) return;
    e.preventDefault();
    if (received !== null) return;
    self.failed = false;
    progress(0);
    opened = await fetchModel(link, model, progress).then(URL.createObjectURL, () => '');
    self.failed = !opened;
    progress(null);
    if (self.failed) return;
    self.show(); // a hidden tab draws no frames
    button.click();
  });
  return self;
}
