# Trains one run on four pods. A pod that fails is restarted and joins again.
#
#   kubectl create secret generic shoal --from-literal=token=$(openssl rand -hex 16)
#   kubectl create configmap shoal --from-file=run.yaml=examples/digits.yaml
#   kubectl apply -f examples/k8s.yaml
#
# The image is the Dockerfile's: `docker build -t shoal .`. Load it onto the nodes, or push it to your registry and put
# that name below. Replace the claim with a volume that all pods can write to.
apiVersion: v1
kind: Service
metadata:
  name: shoal
spec:
  clusterIP: None # gives each pod a name: shoal-0.shoal, shoal-1.shoal, ...
  publishNotReadyAddresses: true
  selector:
    job-name: shoal
---
apiVersion: batch/v1
kind: Job
metadata:
  name: shoal
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  backoffLimit: 1000 # counts the restarts of all pods together; the default of 6 would end the whole job
  template:
    spec:
      subdomain: shoal
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 300 # a stopped peer saves a checkpoint first
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001 # lets the image's user write to the volume
      containers:
        - name: peer
          image: shoal
          imagePullPolicy: IfNotPresent
          command: [shoal, run, /run-file/run.yaml, --token-file, /secret/token, --peers, "4",
            --checkpoint, /out/checkpoints, --report, /out/report, --out, /out/model]
          resources: # a peer offers 90% of its container's memory, or else of the whole node's
            limits: {cpu: "4", memory: 8Gi} # for a GPU, add nvidia.com/gpu: 1
          volumeMounts:
            - {name: run-file, mountPath: /run-file}
            - {name: secret, mountPath: /secret}
            - {name: out, mountPath: /out}
      volumes:
        - {name: run-file, configMap: {name: shoal}}
        - {name: secret, secret: {secretName: shoal}}
        - {name: out, persistentVolumeClaim: {claimName: shoal}}
