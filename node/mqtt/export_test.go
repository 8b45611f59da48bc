package mqtt

const WillProbesMax = willProbesMax
