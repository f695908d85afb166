//go:build !js

package shoal

import (
	"context"

	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/locate"
	"shoal/internal/setting"
	"shoal/internal/work"
	"shoal/runfile"
)

// FindModel returns the folders for [OpenTrained] or [OpenWithAdapter]. model is a folder, or a name on Hugging Face
// such as "HuggingFaceTB/SmolLM2-135M-Instruct", which is fetched if needed. If it is an adapter, base is the model
// that it was trained on. Otherwise adapter is empty. FindModel follows the fields Cache, OnWork and OnNotice.
func FindModel(ctx context.Context, model string, cfg Config) (base, adapter string, err error) {
	if base, adapter, err = cfg.find(ctx, model, "", nil); err != nil {
		return "", "", setting.Wrap(ctx, err)
	}
	return base, adapter, nil
}

// find is task.Inputs.Find.
func (c *Config) find(ctx context.Context, model, adapter string, began *data.Parent) (string, string, error) {
	ctx = cache.With(work.With(ctx, c.OnWork), cache.At(c.Cache))
	return locate.Model(ctx, model, adapter, locate.Options{Began: began, Notice: c.OnNotice})
}

func findIn(ctx context.Context, d *runfile.Draft) error {
	return locate.Draft(ctx, d, locate.Options{})
}
