// The switch of internal/testing/tier.
export const longTier = process.env.SHOAL_TESTS === 'long';
